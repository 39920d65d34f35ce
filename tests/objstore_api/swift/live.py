"""Helpers for a Swift port that really listens."""

import requests


def answers(url):
    try:
        return requests.get(url, timeout=10).ok
    except requests.RequestException:
        return False
