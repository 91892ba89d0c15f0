"""Input data: 40 minutes of a session, with one price move and news that explain it.

It is in its own bucket, together with the configuration, so that the rights to read both are tested too.
"""

import json
import os
import re
from datetime import datetime, timedelta, timezone

from tools.stack import aws
from tools.stack.paths import PROJECT

BUCKET = "tailcar-inputs"
PARAMETERS = {"ConfigUri": f"s3://{BUCKET}/tailcar.toml", "SourceBucket": BUCKET}
"""The template's parameters for this input."""

OPEN = datetime(2018, 4, 4, 13, 30, tzinfo=timezone.utc)
MOVE_MINUTE = 35
"""More than thirty minutes after the open, so that there is a price to compare with."""

LENGTH_MIN = 40


def put(now, project=PROJECT):
    s3 = aws.client(now, "s3")
    s3.create_bucket(Bucket=BUCKET)
    for key, text in {"tailcar.toml": _config(project), "aapl.csv": _bars(), "news.json": _feed(_items())}.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=text.encode())


def put_news(now, item_id):
    """Adds one more item to the feed, which makes one more job."""
    texts = _items() + [_item(item_id, f"Apple says {item_id}", 1)]
    aws.client(now, "s3").put_object(Bucket=BUCKET, Key="news.json", Body=_feed(texts).encode())


def put_bars(now, length_min, is_final=True):
    """Replaces the bars. Unless they are final, the last one has a tenth of its volume."""
    text = _bars(length_min) if is_final else _bars(length_min).removesuffix("0\n") + "\n"
    aws.client(now, "s3").put_object(Bucket=BUCKET, Key="aapl.csv", Body=text.encode())


def feed_with(item_id):
    """A feed for the inbox, with one item that mentions AAPL."""
    return _feed([_item(item_id, f"Apple Inc says {item_id}", 1)])


def replay(first_min, last_min):
    """An event for the collector: close these minutes, both inclusive, as if each had just ended."""
    return {"dataset": "us8", "from": _at(first_min), "to": _at(last_min)}


def _config(project):
    text = (project / "tailcar.toml").read_text()
    return re.sub(r'folder = "input/(bars|news)"', f's3 = "s3://{BUCKET}/"', text)


def _bars(length_min=LENGTH_MIN):
    rows = ["timestamp,symbol,open,high,low,close,volume"]
    for minute in range(length_min):
        price = "100.00" if minute < MOVE_MINUTE else "103.00"
        rows.append(f"{_at(minute)},AAPL,{price},{price},{price},{price},100")
    return "\n".join([*rows, ""])


def _items():
    return [_item("1", "Apple announces a larger factory", 1), _item("2", "Apple Inc raises its forecast", 2)]


def _item(item_id, text, minute):
    return {"id": item_id, "title": text, "content_text": text, "date_published": _at(minute)}


def _feed(items):
    return json.dumps({"version": "https://jsonfeed.org/version/1.1", "title": "wire", "items": items})


def _at(minute):
    return (OPEN + timedelta(minutes=minute)).strftime("%Y-%m-%dT%H:%M:%SZ")


if __name__ == "__main__":
    put({"aws": os.environ})
    print(PARAMETERS["ConfigUri"])
