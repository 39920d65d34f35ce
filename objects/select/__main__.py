"""`python -m objects.select DESCRIPTOR MEMORY_BYTES`: a query worker, as the pool starts it."""

import sys

from objects.select.worker import serve

if __name__ == "__main__":
    serve(int(sys.argv[1]), int(sys.argv[2]))
