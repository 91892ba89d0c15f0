"""`tailcar worker --preload`: one process imports the service, and the others are forked from it.

The processes then share most of their memory. `fork_server` forks them at the worker's request. Before the first fork, `leftovers`
closes the connections that the import has left open, and `threads` finds the threads that a fork would lose.
"""
