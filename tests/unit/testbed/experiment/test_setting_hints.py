"""A guessed key leads to the real one, and other spellings of a value give the same cells."""

import re

import pytest

from testbed import experiment
from testbed.errors import UsageError

pytestmark = pytest.mark.long


def load(*settings, name="latency"):
    common = ["topology=hierarchy", "nodes=12", "protocol=push"]
    return experiment.load(str(name), settings=[*common, *settings]).cells


@pytest.mark.parametrize(
    ("guess", "right"),
    [
        ("Level1.loss_ratio=0.2", "level1.loss_ratio"),
        ("level_1.loss_ratio=0.2", "level1.loss_ratio"),
        ("level1_loss_ratio=0.2", "level1.loss_ratio"),
        ("topology.level-2.delay=5", "level2.delay_ms"),
        ("loss_level2=0.2", "level2.loss_ratio"),
        ("LEVEL2=delay_ms=5", "level2"),
        ("access_up_rate_mbit=5", "access_up.rate_mbit"),
        ("burst_packets=5", "access.burst_packets"),
    ],
)
def test_the_first_key_of_a_hint_works(guess, right):
    with pytest.raises(
        UsageError, match=rf"unknown key \S+; (did you mean )?{re.escape(right)}[? ]"
    ):
        load(guess)
    assert load("loss_ratio=0.1", f"{right}={guess.partition('=')[2]}")


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("Level2.loss_ratio = 0.2", "did you mean level2.loss_ratio"),
        ("level2_loss_ratio = 0.2", "did you mean level2.loss_ratio"),
        ('level2 = "loss_ratio=0,0.2"', "write level2.loss_ratio=0,0.2"),
    ],
)
def test_a_file_gets_the_same_hints(tmp_path, line, hint):
    (file := tmp_path / "mine.toml").write_text(f"[topology]\n{line}\n")
    with pytest.raises(UsageError, match=hint):
        load(name=file)


@pytest.mark.parametrize(
    ("key", "typed", "usual"),
    [
        ("branches", "2X3X2", "2x3x2"),
        ("branches", "2\N{MULTIPLICATION SIGN}3,3 x 2", "2x3,3x2"),
        ("level1.loss_ratio", "20%", "0.2"),
        ("level1", "loss_ratio=20%,delay_ms=5", "loss_ratio=0.2,delay_ms=5"),
        ("links", "r1 loss_ratio=100%", "r1 loss_ratio=1"),
        ("loss_ratio", "0,0.7%", "0,0.007"),
        ("link_loss_ratio", "5%", "0.05"),
        ("dead_ratio", "25%", "0.25"),
    ],
)
def test_another_spelling_gives_the_same_cells(key, typed, usual):
    assert load(f"{key}={typed}") == load(f"{key}={usual}")


def test_a_file_takes_percentages(tmp_path):
    def load_with(ratio):
        text = "[grid]\nloss_ratio = [X]\ndead_ratio = X\n[topology]\nlevel1.loss_ratio = X\n"
        (tmp_path / "mine.toml").write_text(f"{text}link_loss_ratio = X".replace("X", ratio))
        return load(name=tmp_path / "mine.toml")

    assert load_with('"25%"') == load_with("0.25")


@pytest.mark.parametrize("setting", ["loss_ratio=120%", "level1.delay_ms=5%", "round_s=5%"])
def test_a_percentage_that_is_no_ratio_is_refused(setting):
    with pytest.raises(UsageError, match="give a number"):
        load(setting)


@pytest.mark.parametrize("key", ["ttl", "max_hops", "stop_after"])
def test_a_time_to_live_leads_to_the_stopping_rules(key):
    with pytest.raises(UsageError, match=r"retention sets when hosts stop.*k_counter"):
        load(f"{key}=5")


@pytest.mark.parametrize(
    ("guess", "right"),
    [
        ("time_to_95", "p95 or seconds_to_p95"),
        ("time_p99", "p99 or seconds_to_p99"),
        ("time_to_all", "seconds_to_all"),
        ("trafic", "traffic"),
    ],
)
def test_a_guessed_metric_leads_to_the_real_one(guess, right):
    with pytest.raises(UsageError, match=rf"did you mean {right}\b"):
        experiment.load("latency", metrics=[guess])
