"""The manual's recipe for other Rust drivers in Lambda, under AWS's runtime emulator and with a stack's variables."""

import json
import os
import re

from e2e.deploy import runtime
from e2e.support import aurora
from e2e.support.certificates import switch_on_tls
from tools.stack import aws, postgres, sql, walk
from tools.stack.paths import PROJECT

from .service import FILES, Service
from .test_drivers import RUST_DRIVERS

PAGE = PROJECT / "docs/jobs/drivers.md"
MODULES = {"sqlx 0.8": "sqlx", "SeaORM": "sea_orm", "Diesel": "diesel", "tokio-postgres": "tokio_postgres"}
MAIN = """
mod login;
mod tls;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Bonus {
    user_id: i64,
}

impl tailcar::Payload for Bonus {
    const TYPE: tailcar::JobType = tailcar::JobType::new("bonus");
}

#[tokio::main]
async fn main() -> Result<(), tailcar::Failed> {
    if std::env::args().any(|each| each == "migrate") {
        return Ok(tailcar::migrate(&tailcar::sqlx::PgPool::connect(&std::env::var("DATABASE_URL")?).await?).await.map(drop)?);
    }
    match std::env::var("DRIVER")?.as_str() { ARMS other => panic!("{other} is no driver") }.run().await
}
"""
CONSUMER = {
    "TAILCAR_FUNCTION": "bonus-consumer",
    "DATABASE_CONNECTIONS_MAX": "4",
    "FUNCTION_TIMEOUT_SECONDS": "45",
    "LEASE_MARGIN_SECONDS": "10",
    "VISIBILITY_TIMEOUT_SECONDS": "270",
    "RECONCILER_DELAY_SECONDS": "300",
    # Lambda has no local server for a driver to fall back on.
    "PGHOST": "127.0.0.1",
    "PGPORT": "1",
}
JOBS = 3
ENQUEUE = f"""
    delete from tailcar_outbox.job; delete from account; insert into account values (17);
    select tailcar_outbox.tailcar_enqueue_job('bonus', jsonb_build_object('user_id', 17)) from generate_series(1, {JOBS})"""
MESSAGES = (
    "select json_agg(tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)::json) from tailcar_outbox.outbox"
)


def test_every_rust_driver_logs_in_with_a_secret_or_a_token_and_with_or_without_tls(servers, scratch, clone, subtests):
    now, server = servers.now, servers.now["postgres"]
    service = Service(scratch(), server, clone)
    program = build(service)
    service.run(program, "migrate")
    sql.execute(server, FILES["migrations/0001_shop.sql"], service.database)
    queue = aws.client(now, "sqs").create_queue(QueueName="bonus")["QueueUrl"]
    stack = {"PATH": os.defpath, "DATABASE_NAME": service.database, "QUEUE_URL": queue} | now["aws"] | CONSUMER

    def credit_with_each_driver(name, login):
        for driver in MODULES.values():
            with subtests.test(f"{driver}, {name}"):
                sql.execute(server, ENQUEUE, service.database)
                records = [{"messageId": each["job_id"], "body": json.dumps(each)} for each in service.value(MESSAGES)]
                folder = scratch()
                environment = stack | login | {"DRIVER": driver, "TMPDIR": str(folder)}

                with runtime.emulated(program, environment, folder / "consumer") as consumer:
                    response = consumer({"Records": records})

                assert service.value("select json_agg(last_error) from tailcar_outbox.jobs") == [None] * JOBS
                assert (response, service.value("select cents from account")) == ({"batchItemFailures": []}, 500 * JOBS)

    secret = postgres.secret(server, service.database)
    credit_with_each_driver("without TLS", {"DATABASE_SECRET_ARN": aws.keep_secret(now, "plain", secret)})

    sql.execute(server, "create role by_iam login superuser")
    with aurora.taking_tokens(server, now["emulator"]["key"], now["aws"]["AWS_REGION"]) as cluster:
        address = {"DATABASE_HOST": "localhost", "DATABASE_PORT": str(cluster.port), "DATABASE_TLS_ROOT": str(cluster.root)}
        credit_with_each_driver("by IAM", address | {"DATABASE_IAM_USER": "by_iam"})

    root, password = switch_on_tls(server, "localhost"), "a/b+c %41@"
    sql.execute(server, f"create role by_tls login superuser password '{password}'")
    secret |= {"host": "localhost", "username": "by_tls", "password": password}
    secret |= {"sslmode": "verify-full", "sslrootcert": root.read_text()}
    credit_with_each_driver("with TLS", {"DATABASE_SECRET_ARN": aws.keep_secret(now, "tls", secret)})


def build(service):
    """One program with the page's pipeline for each row of its table. DRIVER chooses among them."""
    service.write("Cargo.toml", RUST_DRIVERS)
    walk.follow(PAGE, service.folder, service.environment)
    arguments = dict(re.findall(r"(?m)^\| ([^|]+) \| `(&.*?)` \|", PAGE.read_text()))
    recipe = (service.folder / "src/in_lambda.rs").read_text()
    assert arguments["sqlx 0.8"] in recipe
    modules, arms = "", ""
    for name, driver in MODULES.items():
        adapted = recipe.replace(arguments["sqlx 0.8"], arguments[name]).replace("bonus_sqlx", f"bonus_{driver}")
        service.write(f"src/by_{driver}.rs", adapted)
        modules += f"mod by_{driver}; mod bonus_{driver};"
        arms += f'"{driver}" => by_{driver}::pipeline(),'
    service.write("src/main.rs", MAIN.replace("ARMS", arms) + modules)
    for crate in (
        ["tailcar", "--git", service.environment["TAILCAR"]],
        ["sqlx", "--features=tls-rustls"],
        ["sea-orm", "--features=runtime-tokio-rustls"],
        ["tokio-postgres-rustls"],
        ["rustls", "--no-default-features"],
    ):
        service.run("cargo", "add", "--quiet", *crate)
    return service.build("shop")
