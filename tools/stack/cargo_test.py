"""The command that runs the integration tests of the crate `tailcar`, from the binaries that `make test` compiled."""

from collections.abc import Collection

from tools.stack import prepare


def command(without: Collection[str] = ()) -> list[str]:
    """Names each binary: `--package tailcar` would select other features, and so compile the AWS SDK again."""
    (crate,) = (package for package in prepare.packages() if package["name"] == "tailcar")
    names = {target["name"] for target in crate["targets"] if target["kind"] == ["test"]}
    # `make test` leaves the clients of workflow services out.
    tests = [f"--test={name}" for name in sorted(names - {"workflow", *without})]
    return ["cargo", "test", "--quiet", "--no-fail-fast", *tests]
