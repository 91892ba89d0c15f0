"""The socket to the worker's parent process.

That process is the `tailcar` executable, which claims the jobs. The protocol is private, and described in its `worker/protocol.rs`.
"""

import json
import os
import socket
import threading
from typing import Any, Protocol

from .._enqueuing.value import keeping_floats
from .._green import wait_for_input

Message = dict[str, Any]


class Send(Protocol):
    def __call__(self, message: Message, *, flush: bool = True) -> None: ...


class Parent:
    def __init__(self) -> None:
        """Takes over the socket to the worker's parent process, which this process gets as its standard input.

        Standard input then becomes /dev/null, so that neither a handler nor a program that it starts can read from the socket.
        """
        self.descriptor = os.dup(0)
        self.socket = socket.socket(fileno=self.descriptor)
        self._lines = self.socket.makefile("wb")
        self._received = bytearray()
        self._writing = threading.Lock()
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)

    def receive(self, *, is_readable: bool = False) -> Message | None:
        while (end := self._received.find(b"\n")) < 0:
            if self._received or not is_readable:
                wait_for_input(self.descriptor)
            if not (chunk := self.socket.recv(1 << 16)):
                return None
            self._received += chunk
        line, self._received = self._received[:end], self._received[end + 1 :]
        message: Message = json.loads(line)
        return message

    def send(self, message: Message, *, flush: bool = True) -> None:
        """Sends one message to the worker's parent process. Any thread may call this."""
        line = f"{keeping_floats(json.dumps(message))}\n".encode()
        with self._writing:
            self._lines.write(line)
            if flush:
                self._lines.flush()
