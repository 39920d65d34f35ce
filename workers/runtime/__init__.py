"""The machinery that schedules, dispatches and runs jobs."""
