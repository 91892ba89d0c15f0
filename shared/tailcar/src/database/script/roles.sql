-- The statements that create the outbox's missing roles. The migrator of another database may be creating the same one. An owner
-- who may create none works without them. On Citus every node needs a role, since a session reaches other nodes under its own name.
select format('do %L', format('begin set local citus.enable_ddl_propagation = on; create role %I nologin; '
                              'set local citus.enable_ddl_propagation = off; '
                              'exception when duplicate_object or unique_violation or insufficient_privilege then null; end',
                              tailcar_role(component)))
  from unnest(components) as component
 where to_regrole(tailcar_role(component)) is null
