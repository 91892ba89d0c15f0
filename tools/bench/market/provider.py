"""A generated session, served in the shape of Alpaca's responses."""

import math
import random
from array import array
from collections.abc import Iterable
from datetime import datetime, timedelta, timezone
from itertools import accumulate
from urllib.parse import parse_qsl, urlparse

from ..loopback import Response, serve

OPEN = datetime(2026, 5, 12, 13, 30, tzinfo=timezone.utc)
STARTS = [(OPEN + timedelta(minutes=minute)).strftime("%Y-%m-%dT%H:%M:%SZ") for minute in range(390)]
DROP = 381
"""The minute in which every price falls by 3 %: 15:51 in New York."""


class Provider:
    """Each symbol trades each minute, and moves 2 % a day at random."""

    def __init__(self, size: int) -> None:
        chance = random.Random(1)
        self.cents: dict[str, array[int]] = {}
        for number in range(size):
            first = chance.uniform(2_000, 30_000)
            moves = accumulate(chance.gauss(-0.0305 * (minute == DROP), 0.001) for minute in range(len(STARTS)))
            self.cents[f"S{number:05}"] = array("i", (round(first * math.exp(move)) for move in moves))
        self.responses: list[int] = []
        """The size of each response so far."""
        self.address = serve(self._respond)

    def bar(self, symbol: str, minute: int) -> tuple[float, ...]:
        before, close = self.cents[symbol][max(minute - 1, 0)], self.cents[symbol][minute]
        return before / 100, (max(before, close) + 1) / 100, (min(before, close) - 1) / 100, close / 100, close * 7 % 90_000

    def document(self, symbols: Iterable[str], minutes: range) -> bytes:
        row = '{{"t":"{0}","o":{1},"h":{2},"l":{3},"c":{4},"v":{5},"n":123,"vw":{4:.6f}}}'
        rows = {symbol: ",".join(row.format(STARTS[minute], *self.bar(symbol, minute)) for minute in minutes) for symbol in symbols}
        lists = ",".join(f'"{symbol}":[{bars}]' for symbol, bars in rows.items())
        return f'{{"bars":{{{lists}}},"next_page_token":null}}'.encode()

    def configuration(self, triggers: str) -> str:
        instruments = ", ".join(f'{{ symbol = "{symbol}" }}' for symbol in self.cents)
        return f"""
            [datasets.us]
            zone = "America/New_York"
            instruments = [{instruments}]
            session = {{ first_window = "09:30", last_window = "15:59", weekdays = ["Tue"] }}
            thresholds = {{ thirty_minutes = "0.01", session_open = "0.04" }}
            [[datasets.us.sources.bars]]
            name = "bars"
            url = "http://{self.address}/?symbols={{symbol}}&start={{from}}&end={{to}}"
            symbols_per_request = 100
            next_page = "$.next_page_token"
            rows = "$.bars.*[*]"
            fields = {{ symbol = "~", timestamp = "t" }}
            {triggers}
        """

    def _respond(self, path: str, _: bytes) -> Response:
        query = dict(parse_qsl(urlparse(path).query))
        body = self.document(query["symbols"].split(","), range(STARTS.index(query["start"]), STARTS.index(query["end"])))
        self.responses.append(len(body))
        return {}, body
