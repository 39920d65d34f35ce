"""Values and pure rules, which every other part of `objects` may import."""
