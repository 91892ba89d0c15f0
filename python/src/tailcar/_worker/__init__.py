"""What a process of `tailcar worker` does with the jobs that its parent has claimed.

`attempts` runs one job and reports how it has ended. `solo` does so for one job at a time in the main thread. `threads` does so
for many, whose async handlers share the event loop of `shared_loop`. `parent` is the socket to the worker, and
`shutdown` notices when that begins to stop.
"""
