"""Kills this process, and every program that its handlers have started, when its parent has gone.

The *lifeline* is a pipe whose writing end only the parent has. The kernel closes that end however the parent dies.
"""

import fcntl
import os
import select
import signal
import sys
import threading


def hold(pipe: int) -> None:
    """Arranges for this process's group to be killed when the other end of `pipe` closes.

    The parent must never write to the pipe, and this process must be the leader of its process group.
    """
    os.set_inheritable(pipe, False)
    if sys.platform == "linux":
        # Have the kernel itself send SIGKILL when the pipe closes. A watching thread would not run while C code holds the GIL.
        fcntl.fcntl(pipe, fcntl.F_SETOWN, -os.getpid())
        fcntl.fcntl(pipe, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)
        # The parent may have died before the signal was set up.
        _end_if_closed(pipe, 0)
    else:
        threading.Thread(target=_end_if_closed, args=(pipe, None), daemon=True).start()


def _end_if_closed(pipe: int, within: float | None) -> None:
    if select.select([pipe], [], [], within)[0]:
        os.killpg(os.getpid(), signal.SIGKILL)
