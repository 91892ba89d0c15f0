"""Where a function stands in `schema/`, and where a long line is broken. Only white space changes."""

import re
from collections.abc import Iterator

from .say import Failed

FOLDERS = {
    "api": """cancel_job claim enqueue enqueue_in_group enqueue_job fail finish forget_groups forget_job_types job_id
        job_state publish reschedule_job role try_enqueue_job""",
    "enqueue": """due_at enqueue_error group_error id_of_key write_rows insert_jobs insert_jobs_as_owner job_error job_rows
        payload_error payload_is_small random_id enqueue_conflict refuse_writer with_groups write_job write_job_as_owner
        write_jobs write_request""",
    "relay": """advance_sequence bury delete_unsent_event due_destinations expects_work finish_event has_job_in_flight
        has_open_writers mark_published note_relay ordered_events postpone""",
    "consumer": """backoff claim_age_ms claim_jobs claim_new claim_token claimed_ms complete complete_or_fail
        complete_unless_locked complete_unlocked flush_commit give_back keep_failure lock_job pause read_message resend
        wait_in_outbox""",
    "failures": "enqueue_failure_job was_redriven",
    "worker": "end_claims exchange expedite first_due heartbeat hide pass_over_locked receive renew was_locked",
    "groups": """admit apply_limit choose let_in line_up long_groups look look_at_groups may_bar merge next_look park
        park_if_barred park_jobs parked pause_group queue_looks restore_turns serve_groups take_notes timed_turns turn_of
        turn_state turns unlocked_jobs wake""",
    "rates": """add_counts admitted counted_at counts destination_room expire_counts hold_back is_let_in lapse lead_room
        rate_room rated_turns refund start_look unstarted_since""",
    "bookmarks": """blank_bookmark bookmark_destination bookmark_group bookmark_of catch_up group_bookmark_of keep_bookmarks
        new_notes places unseen wasted_reads""",
    "reasons": "admission_due_at crashes due_since last_ending locked_by measure_backlogs survey",
    "retention": "delete_events remove_jobs trim_events",
    "operations": """carry_workflow cause copy_job delete_jobs end_smoke job_version oldest_snapshot start_smoke
        was_deleted""",
    "common": "check_event check_job event_id event_ids message payload_text schema state",
}
"""The outbox's functions, without their prefix. schema/README.md says what each folder is for."""

LINE_MAX = 132
INDENT = "    "
SIGNATURE = re.compile(r"(CREATE FUNCTION \w+\(| RETURNS TABLE\()(.*)\)")
CLAUSE = re.compile(r"(?i)(after|and|before|check|execute|for each|generated|on delete|or|references|then|when|where) ")


def folder_of(function: str) -> str:
    for folder, names in FOLDERS.items():
        if function.removeprefix("tailcar_") in names.split():
            return folder
    raise Failed(f"schema/ has no folder for {function}: add it to FOLDERS in tools/stack/schema_layout.py")


def break_lines(statement: str) -> str:
    return "\n".join(part for line in statement.split("\n") for part in _parts(line))


def _parts(line: str) -> Iterator[str]:
    if len(line) > LINE_MAX and (signature := SIGNATURE.fullmatch(line)):
        yield signature[1]
        yield from (INDENT + argument for argument in _arguments(signature[2]))
        yield ")"
        return
    indent = " " * (len(line) - len(line.lstrip())) + INDENT
    while len(line) > LINE_MAX and (space := _best_space(line, len(indent))):
        yield line[:space]
        line = indent + line[space + 1 :]
    yield line


def _arguments(text: str) -> list[str]:
    cuts = [at for at, depth in _spaces(text) if depth == 0 and text[at - 1] == ","]
    return [text[start:end].strip() for start, end in zip([0, *cuts], [*cuts, len(text)], strict=True)]


def _best_space(line: str, start: int) -> int | None:
    """Prefers one before a clause or after a comma, then one in few brackets, then the last that fits."""
    ranked = [
        (bool(CLAUSE.match(line, at + 1)) or line[at - 1] == ",", -depth, at)
        for at, depth in _spaces(line)
        if start < at <= LINE_MAX
    ]
    return max(ranked)[-1] if ranked else None


def _spaces(line: str) -> Iterator[tuple[int, int]]:
    """The position of each space outside quotes and comments, and how many brackets are open there."""
    depth = 0
    for token in re.finditer(r"""'[^']*'?|"[^"]*"?|--.*|[][() ]""", line):
        depth += (token[0] in ("(", "[")) - (token[0] in (")", "]"))
        if token[0] == " ":
            yield token.start(), depth
