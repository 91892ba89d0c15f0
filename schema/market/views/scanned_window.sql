-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This view lists the windows (minutes of prices, see collection_window) that are searched for large price moves (see
-- price_trigger). A window is listed if at least one of its rows in price_bar was collected live, and was not loaded
-- later by a backfill.
CREATE VIEW scanned_window AS
select dataset, window_start, session_date, generation, bar_count
  from tailcar_outbox.collection_window as win
 where bar_count > 0
   and not backfilled
   and not exists (select
                     from backfilled_window as filled
                    where (filled.dataset, filled.window_start) = (win.dataset, win.window_start)
                      and not exists (select
                                        from price_bar as bar
                                       where (bar.dataset, bar.window_start) = (filled.dataset, filled.window_start)
                                         and not from_backfill
                                      offset 0)
                   offset 0);
