-- Raises each sequence above its rows, after a move that has copied only the rows. A service that only enqueues may call the
-- migrator too, and leaves this to the owner.
--
-- Services migrate at each start, so the tables are read whole only once a sample has shown that a sequence is behind. The gap
-- keeps writers that draw numbers meanwhile from passing the new value.
if pg_has_role((select proowner from pg_proc where oid = to_regprocedure('tailcar_lagging_sequences(bigint)')), 'usage') then
    perform setval(name, greatest(nextval(name), highest) + 1000)
       from tailcar_lagging_sequences(null)
      where exists (select from tailcar_lagging_sequences(100000));
end if;
