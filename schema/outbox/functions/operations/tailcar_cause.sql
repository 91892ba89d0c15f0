-- Returns a hash by which dead jobs are grouped by cause. It covers the destination, the dead reason and the error, but ignores
-- the numbers, ids, mail addresses, URLs, paths and traceback in the error. A plain name cannot be told from any other word, so it
-- counts. The hash is in no index, and is stored only in the audit log, so a finer pattern may change it.
CREATE OR REPLACE FUNCTION tailcar_cause(destination text, dead_reason text, error text)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select to_hex(hashtextextended(substr(
               coalesce(' ' || destination, '') || coalesce(' ' || dead_reason, '')
               -- The error is cut after it is masked, or the cut would move with the length of each URL.
               || coalesce(' ' || left(regexp_replace(
                      left(split_part(error, e'\nTraceback (last frames):', 1), 1000),
                      -- The first patterns are slow, so each is used only if the error has what it needs.
                      case when strpos(error, '@') > 0 then '[[:alnum:]._%+-]+@[[:alnum:].-]+|' else '' end
                      -- A URL, a path, or a path in quotes, which may contain spaces.
                      || case when strpos(error, '/') > 0
                             then '(?:[a-z0-9+]+:/|[[:alnum:]_.~%+-]*)/[^[:space:]''"]*|''/[^'']*''|"/[^"]*"|' else '' end
                      -- Random ids. An exception's name, such as S3UploadError, is none.
                      || case when error ~ '[0-9][A-Za-z]|_[a-z0-9]*[A-Z]'
                             then '(?<![A-Za-z0-9])(?=[A-Za-z0-9_+-]{6})(?![A-Za-z0-9]*(?:Error|Exception))(?:'
                                  -- A word in which letters and digits alternate, as in a ULID.
                                  || '(?=[A-Za-z0-9]{6})[A-Za-z0-9]*(?:[A-Za-z][0-9]+[A-Za-z]|[0-9][A-Za-z]+[0-9]|[0-9][A-Za-z]{8})[A-Za-z0-9]*'
                                  -- What follows a prefix such as cus_, if its capitals are too close for camel case.
                                  || '|(?<=_)(?=[A-Za-z0-9]{10})(?=[A-Z0-9]*[a-z])[A-Za-z0-9]*(?:[0-9]|[A-Z][a-z]?[A-Z])[A-Za-z0-9]*'
                                  -- A long token without such a prefix, as in Base64.
                                  || '|(?<![_+-])(?![a-z]+_)(?=[\w+-]{20})(?=[\w+-]*[a-z][A-Z])[\w+-]*[0-9][\w+-]*=*)|'
                             else '' end
                      -- A UUID, a hash or a number.
                      || '[0-9A-Fa-f]{8,}(?:-[0-9A-Fa-f]{4,})*|[0-9]+', '#', 'g'), 500), '')
               -- An HTTP status is the one number that tells two faults apart.
               || coalesce(' ' || (regexp_match(left(error, 500), '(?:http(?:/[0-9.]+| ?error)?|status|(?:status|response|error).?code)'
                                                                  || '[ :=''"(]+([45][0-9][0-9])\M', 'i'))[1], ''),
               2), 0))
$function$;
