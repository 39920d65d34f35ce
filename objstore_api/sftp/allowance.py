"""Shares a worker's memory or connections among its users."""

from __future__ import annotations

from collections import Counter
from uuid import UUID


class Allowance:
    """One user gets at most half of the total."""

    def __init__(self, total: int) -> None:
        self._total = total
        self._by_user: Counter[UUID] = Counter()
        self.used = 0

    def take(self, user_id: UUID, amount: int) -> bool:
        """False, with nothing taken, if it does not fit."""
        share = (self._total + 1) // 2
        if self.used + amount > self._total or self._by_user[user_id] + amount > share:
            return False
        self.used += amount
        self._by_user[user_id] += amount
        return True

    def give_back(self, user_id: UUID, amount: int) -> None:
        self.used -= amount
        self._by_user[user_id] -= amount
        if not self._by_user[user_id]:
            del self._by_user[user_id]
