-- The pages warn of sources that fail.
grant select on source_status to tailcar_api;
