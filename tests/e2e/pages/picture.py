"""Takes the README's picture of the console."""

from tools.stack.paths import PROJECT

from . import scenes
from .site import opened

if __name__ == "__main__":
    with opened() as site:
        site.sql(f"{scenes.EMPTY}; {scenes.BUSY}; {scenes.OUTAGE}")
        site.page.set_viewport_size({"width": 1200, "height": 600})
        site.open("/pipeline")
        site.page.screenshot(path=PROJECT / "docs/console.png", full_page=True, caret="initial")
