"""What a process of `tailcar worker` does with the jobs that its parent has claimed.

`attempts` runs one job and reports how it has ended. `solo` calls it for one job at a time, in the main thread; such a process is
called *solo*. `threads` calls it for many jobs at once, whose async handlers share one event loop. `parent` is the
socket to the worker's parent process, and `shutdown` notices when the worker begins to stop.
"""
