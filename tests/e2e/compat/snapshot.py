"""What a stack holds and offers, as sets of facts. A later version may add facts, but must lose none."""

from collections.abc import Iterator

from .stack import Stack

SPAN = "dataset=us8&from=2018-04-04T13:00:00Z&to=2018-04-04T15:00:00Z"
PIPELINE_ROUTES = (
    "/pipeline",
    "/pipeline/actions",
    "/pipeline/causes/{cause}",
    "/pipeline/jobs/{job_id}",
    "/v1/pipeline",
    "/v1/pipeline/actions",
    "/v1/pipeline/jobs/{job_id}",
)
MARKET_ROUTES = (
    "/",
    "/day/us8/2018-04-04/AAPL",
    f"/v1/bars?{SPAN}&symbol=AAPL&bucket=5m",
    f"/v1/mentions?{SPAN}&symbol=AAPL",
    f"/v1/news?{SPAN}",
    f"/v1/triggers?{SPAN}",
)


def columns(stack: Stack) -> dict[str, str]:
    """The select list of each table, without the time that says which code is running."""
    statement = f"""
        select table_name::text, string_agg(quote_ident(column_name), ', ' order by ordinal_position)
          from information_schema.columns
         where table_schema in ('public', '{stack.SCHEMA}') and column_name <> 'held_until'
         group by 1"""
    return dict(stack.rows(statement))


def rows(stack: Stack, tables: dict[str, str]) -> set[str]:
    selects = (f"select '{table} ' || row({names})::text from {table}" for table, names in tables.items())
    return {row for (row,) in stack.rows(" union all ".join(selects))}


def grants(stack: Stack) -> set[str]:
    statement = """
        select concat_ws(' ', grantee, privilege_type, name)
          from (select grantee, privilege_type, table_name::text as name from information_schema.table_privileges
                union select grantee, privilege_type, table_name || '.' || column_name from information_schema.column_privileges
                union select grantee, privilege_type, routine_name from information_schema.routine_privileges) as granted
         where grantee not in ('postgres', 'PUBLIC')"""
    return {grant for (grant,) in stack.rows(statement)}


def routes(stack: Stack, job_id: str) -> set[str]:
    """The documented routes with their parameters, and the fields of real responses. Fails if a route does."""
    facts = set()
    has_market = "inbox" in stack.now["functions"]
    for function in ("api", "operator", "inbox") if has_market else ("api", "operator"):
        for path, methods in stack.request(function, "/v1/openapi.json")["paths"].items():
            for method, operation in methods.items():
                route = f"{function}: {method} {path}"
                facts |= {route, *(f"{route} takes {parameter['name']}" for parameter in operation.get("parameters", []))}
    cause = stack.request("api", "/v1/pipeline")["causes"][0]["cause"]
    for route in PIPELINE_ROUTES + MARKET_ROUTES if has_market else PIPELINE_ROUTES:
        facts.update(_fields(stack.request("api", route.format(cause=cause, job_id=job_id)), f"{route} returns $"))
    return facts


def _fields(value: object, path: str) -> Iterator[str]:
    """Names and types, not values: those depend on the time, and a wrong one may be corrected."""
    yield path
    if isinstance(value, dict):
        for name, field in value.items():
            yield from _fields(field, f"{path}.{name}")
    elif isinstance(value, list):
        for item in value:
            yield from _fields(item, f"{path}[]")
    elif value is not None:
        yield f"{path} as {type(value).__name__}"
