"""Settings that would fail every write are refused at start."""

from __future__ import annotations

from dataclasses import replace

import pytest

from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError
from objstore_site.processes.usable import refuse_unusable_settings


@pytest.mark.parametrize("name", ["foo", "ec-99-1"])
def test_a_storage_policy_that_cannot_be_is_refused(name: str) -> None:
    wrong = replace(config(), coding=replace(config().coding, default_policy=name))

    with pytest.raises(ConfigurationError, match=f"OBJSTORE_CODING_DEFAULT_POLICY='{name}'"):
        refuse_unusable_settings(wrong)


def test_segments_too_small_for_what_is_packed_are_refused() -> None:
    coding = replace(config().coding, segment_size=8 << 20, inline_from=8 << 20)

    with pytest.raises(ConfigurationError, match="OBJSTORE_CODING_SEGMENT_SIZE=8388608"):
        refuse_unusable_settings(replace(config(), coding=coding))
    refuse_unusable_settings(replace(config(), coding=replace(coding, inline_from=4 << 20)))
