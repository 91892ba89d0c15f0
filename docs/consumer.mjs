// A consumer for Node.js 26, as a Lambda function. docs/protocol.md explains it.

import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import pg from "pg";

const DESTINATION = "mail";
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 1 });
// Without listeners, a connection that breaks would end the process. Its next query fails anyway.
pool.on("error", () => {}).on("connect", (db) => db.on("error", () => {}));

// What a handler writes through `db` commits with its job. To say more than "retry", give the error a `kind`.
export const handlers = {
  async welcome(job, db) {
    await db.query("update account set cents = cents + 500 where user_id = $1", [job.payload.user_id]);
  },
};

export async function handler(event, context) {
  const batchItemFailures = [];
  for (const { messageId, body } of event.Records) {
    const action = await deliver(body, context.getRemainingTimeInMillis()).catch((error) => {
      console.error(error);
      return "KEEP";
    });
    if (action === "KEEP") batchItemFailures.push({ itemIdentifier: messageId });
  }
  return { batchItemFailures };
}

// Returns DELETE or KEEP.
async function deliver(message, millisecondsLeft) {
  const lease = millisecondsLeft > 20_000 ? `${millisecondsLeft + 10_000} milliseconds` : null;
  const claim = `select *, payload::text as json, current_setting('tailcar.job')::json as details
                   from tailcar_outbox.tailcar_claim($1, $2, $3, $4)`;
  const [{ json, details, ...job }] = (await pool.query(claim, [DESTINATION, message, lease, Object.keys(handlers)])).rows;
  if (details.dead_reason) console.error(`job ${job.job_id} is dead: ${details.last_error ?? details.dead_reason}`);
  if (job.action !== "RUN") return job.action;

  const failure = await run({ ...job, ...details, json });
  if (!failure) return "DELETE";
  const fail = (wait, reason) =>
    pool.query("select * from tailcar_outbox.tailcar_fail($1, $2, $3, $4, $5, $6)",
               [job.job_id, job.token, failure.kind, failure.text, wait, reason]);
  // A wait that is no interval must not leave the job running.
  const isInvalid = (error) => error.code?.startsWith("22") || error instanceof TypeError;
  const failed = await fail(failure.wait, failure.reason).catch((error) => (isInvalid(error) ? fail() : Promise.reject(error)));
  const [{ action, state }] = failed.rows;
  const log = state === "dead" ? console.error : console.warn;
  log(`job ${job.job_id} is ${state ?? "no longer ours"}: ${failure.text}`);
  return action;
}

// Returns a failure, unless the job is done.
async function run(job) {
  let client, failure;
  try {
    client = await pool.connect();
    await client.query(`begin; set local tailcar.claim = ${client.escapeLiteral(job.token)};
                        declare guard cursor with hold for select current_setting('a handler must not commit');
                        savepoint tailcar_handler`);
    failure = await lend(client, job);
    if (!failure) {
      await client.query("select tailcar_outbox.tailcar_finish($1, $2)", [job.job_id, job.token]);
      await client.query("close guard; reset all; commit");
    }
  } catch (error) {
    const isDisconnected = !(error instanceof pg.DatabaseError) || /^(08|28|53|57P)/.test(error.code);
    failure = classify(error, isDisconnected);
  }
  client?.release(Boolean(failure)); // true closes it, which rolls back
  return failure;
}

// Runs the handler with a connection that is revoked as soon as the handler or the transaction ends.
async function lend(client, { json, ...job }) {
  let isLent = true, hasEnded = false;
  const query = (...all) => (isLent ? client.query(...all) : refuse(job));
  const db = Object.assign(Object.create(client), { query, release() {} });
  const watch = ({ status }) => {
    hasEnded ||= status === "I";
    if (hasEnded) client.connection.stream.destroy();
  };
  // Ahead of pg's own listener, which sends the next statement.
  client.connection.prependListener("readyForQuery", watch);
  try {
    job.payload = parse(json);
    await Promise.try(handlers[job.job_type], job, db).finally(() => (isLent = false));
    await client.query("set constraints all immediate; reset role; reset search_path; release tailcar_handler");
  } catch (error) {
    const probe = client.query("rollback to tailcar_handler").then(() => null, (error) => error);
    // It waits behind a statement or a cursor that the handler has left running.
    const probeError = await Promise.race([probe, setTimeout(2000, null, { ref: false })]);
    const failure = classify(error, Boolean(probeError));
    if (!hasEnded && probeError?.code !== "3B001") return failure;
    return { kind: "permanent", reason: "TRANSACTION_ENDED", text: `its handler committed or rolled back: ${failure.text}` };
  } finally {
    client.connection.off("readyForQuery", watch);
  }
}

function refuse(job) {
  const refusal = Promise.reject(new Error(`the handler of job ${job.job_id} has used its connection after its end`));
  refusal.catch(console.error); // perhaps nobody awaits it
  return refusal;
}

// The outermost cause that has a meaning decides.
function classify(error, isDisconnected) {
  const chain = new Set([error]);
  for (const each of chain) {
    const causes = each instanceof AggregateError ? each.errors : [each?.cause];
    for (const cause of causes) if (cause) chain.add(cause);
  }
  const text = [...chain].map(describe).join(": ").replaceAll("\0", "");
  const otherwise = isDisconnected ? { kind: "blocked", reason: "CONNECTION" } : { kind: "transient" };
  return { text, ...([...chain].map(Object).map(meaning).find(Boolean) ?? otherwise) };
}

function meaning({ kind, wait, reason, code, constraint }) {
  if (["transient", "permanent", "later", "busy", "group_busy", "blocked", "unrunnable"].includes(kind)) return { kind, wait, reason };
  if (["40001", "40P01", "55P03"].includes(code)) return { kind: "blocked", reason: "LOCK" };
  if (code === "25006") return { kind: "blocked", reason: "CONNECTION" };
  if (code === "TC002") return { kind: "permanent", reason: "TRANSACTION_ENDED" };
  const refusal = /^tailcar_(bad_payload|job_conflict|bad_event)$/.exec(constraint);
  if (refusal) return { kind: "permanent", reason: refusal[1].toUpperCase() };
}

// Without the values of a statement, which Drizzle adds to its message.
function describe(error) {
  return error instanceof Error ? String(error).replace(/\nparams: .*/s, "") : inspect(error);
}

// An integer that a number would round arrives as text, as pg's bigint does.
function parse(json) {
  return JSON.parse(json, (_, value, { source }) => (/^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? source : value));
}
