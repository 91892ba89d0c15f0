-- Returns the name of the database role for a component, such as "writer". Roles are shared by all databases of a
-- server. So the name includes that of the database, and each database gets separate roles.
CREATE OR REPLACE FUNCTION tailcar_role(component text, database name DEFAULT current_database())
 RETURNS text
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return 'tailcar_'
           || case when database ~ '^[a-z0-9_]{1,36}$' then database || '_'
                   -- Any other database name is simplified and shortened, and gets a hash to keep it distinct. The role's name
                   -- then needs no quotes, and fits into PostgreSQL's 63 bytes even with the suffix "_dead_letter_login".
                   else left(regexp_replace(lower(database), '[^a-z0-9]', '_', 'g'), 27)
                        || '_' || left(encode(sha256(convert_to(database, 'UTF8')), 'hex'), 8) || '_'
              end
           || component;
