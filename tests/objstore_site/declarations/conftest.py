from tests.support.in_process.fixtures import *  # noqa: F403
