"""Founds or joins the cluster whose hosts the command line lists. ADR 0046 has the rules."""
