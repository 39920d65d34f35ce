"""Sizes that follow the memory of the machine or its container."""

from pathlib import Path

import pytest

from objstore_core.base.settings import values


@pytest.mark.parametrize(
    ("memory_mib", "expected_mib"), [(256, 16), (1024, 32), (2048, 128), (16384, 256), (65536, 512)]
)
def test_auto_is_a_share_of_memory(
    monkeypatch: pytest.MonkeyPatch, memory_mib: int, expected_mib: int
) -> None:
    monkeypatch.setattr(values, "memory_bytes", lambda: memory_mib << 20)
    assert values.size_or_share_of_memory("Auto") == expected_mib << 20


def test_a_given_size_is_kept() -> None:
    assert values.size_or_share_of_memory("16MiB") == 16 << 20


@pytest.mark.parametrize("raw", ["15MiB", "2TiB"])
def test_a_size_out_of_range_is_refused(raw: str) -> None:
    with pytest.raises(ValueError, match="16MiB"):
        values.size_or_share_of_memory(raw)


@pytest.mark.parametrize(
    ("name", "unlimited"), [("memory.max", "max"), ("memory/memory.limit_in_bytes", str(1 << 62))]
)
def test_a_container_limit_applies_if_it_is_set(tmp_path: Path, name: str, unlimited: str) -> None:
    machine_bytes, limit = values.memory_bytes(tmp_path), tmp_path / name
    limit.parent.mkdir(exist_ok=True)

    limit.write_text(f"{unlimited}\n")
    assert values.memory_bytes(tmp_path) == machine_bytes
    limit.write_text(f"{64 << 20}\n")
    assert values.memory_bytes(tmp_path) == 64 << 20
