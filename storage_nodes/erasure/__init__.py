"""Erasure coding: the codec, stripes and coded layouts."""
