"""Carries out the plan of a start."""

from __future__ import annotations

from collections.abc import Callable

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_site.startup.facts import Facts
from objstore_site.startup.planning import StartPlan, Step, decide
from objstore_site.system.complaint import Complaint

# Takes a step, and returns the facts with what the step has learned or changed.
Action = Callable[[Step, Facts], Facts]
_OUTLAST_THE_DATABASE = {Step.MARK_COPY, Step.RECORD_LAYOUT, Step.REPAIR_FILES, Step.FETCH_KEYS}


def carry_out(facts: Facts, act: Action) -> Facts:
    """Take the plan's next step until none is left. The plan is made again after each."""
    done: set[Step] = set()
    while step := next((one for one in require_plan(facts).steps if one not in done), None):
        try:
            facts = act(step, facts)
            done.add(step)
        except DatabaseDamaged as error:
            if Step.REPLACE_DAMAGED in {step, *done}:
                again = f"The rebuilt database is damaged too: {error}"
                raise Complaint(facts.database.unrepaired or again) from None
            facts, done = facts.with_database(damage=str(error)), done & _OUTLAST_THE_DATABASE
    return facts


def require_plan(facts: Facts) -> StartPlan:
    """The plan. Raises `Complaint` if it is a refusal."""
    plan = decide(facts)
    if plan.refusal:
        raise Complaint(plan.refusal.message)
    return plan
