-- What each function may do with the market's tables. Locking a row takes an update permission, as on trading_session.
do $$
declare
    statement text;
begin
    for statement in
        select format('grant %s on %s to %s', privileges, tables, role)
          from (values
               ('collector', 'select, insert', 'news_revision, backfilled_window'),
               ('collector', 'select, insert, delete', 'price_bar'),
               ('collector', 'select, insert, update', 'bar_coverage, source_status'),
               ('inbox', 'select, insert', 'news_revision'),
               ('consumer', 'select', 'price_bar, news_revision, backfilled_window, scanned_window'),
               ('consumer', 'select, insert', 'news_segment, news_finding'),
               ('consumer', 'select, insert, update (session_date)', 'trading_session'),
               ('consumer', 'select, insert, update', 'price_trigger, news_item, mention_bucket, price_checkpoint_window'),
               ('consumer', 'select, insert, update, delete', 'explanation, price_checkpoint, model_answer, model_failure'),
               ('api', 'select', 'trading_session, price_bar, news_revision, news_item, news_segment, news_finding, mention_bucket,
                                  price_trigger, explanation, bar_coverage, source_status, model_failure')
               ) as grants (component, privileges, tables)
         cross join to_regrole(tailcar_outbox.tailcar_role(component)) as role
         where role is not null -- The outbox has no roles if its owner may create none.
    loop
        execute statement;
    end loop;
end
$$;
