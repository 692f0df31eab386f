"""Suggests a valid claim for text that cannot be parsed, such as "mine is at most 20% slower than
push".

A sentence is never judged, because it leaves the metric or the limit to a guess.
"""

import re

from testbed.experiment.expect import metric_names

FORMS = (
    'write a growth rate, "rounds_to_all = O(log N)"; a number, "seconds_to_all <= 5"; or a '
    'comparison, "traffic <= 0.7 * push" or "traffic(fan_out=1) <= traffic(fan_out=4)"'
)
_TOPICS = {
    "core": "core_packets_per_round",
    r"slow|fast|quick|rounds\b": "rounds_to_all",
    "latency|delay|time": "seconds_to_all",
    "reach|deliver|every|reliab": "coverage",
    "message|cheap|cost": "traffic",
}
"""Patterns of everyday words, with the metric that they most likely mean."""
_LESS, _MORE = "less|fewer|lower|faster|cheaper", "more|higher|slower"
_THAN = re.compile(
    r"(?:(?P<number>\d+\.?\d*) ?(?P<unit>%|x|times) )?"
    rf"(?P<word>{_LESS}|{_MORE})\b.*? than (?P<base>\S+)"
)


def suggest_claim(text: str) -> str:
    """Returns a hint for a claim that cannot be parsed: the claim that was probably meant, or else
    examples of valid claims."""
    metric, match = guess_metric(text), _THAN.search(text)
    if not metric:
        return FORMS
    if not match:
        return f"begin with a metric such as {metric}, and {FORMS}" if metric not in text else FORMS
    is_less = re.fullmatch(_LESS, match["word"]) is not None
    # "At most 20% less" is a lower limit, and "at least 20% more" too.
    is_upper = is_less != bool(re.search("at most|up to|no more than|not ", text[: match.start()]))
    own = re.match(r"\S+=[\w.]+", text)
    subject = f"{metric}({own[0]})" if own else metric
    baseline = f"{metric}({match['base']})" if "=" in match["base"] else match["base"]
    if not match["number"]:
        return f'did you mean "{subject} {"<" if is_upper else ">"} {baseline}"?'
    number = float(match["number"])
    if match["unit"] == "%":
        factor = 1 + (-number if is_less else number) / 100
    else:
        factor = 1 / number if is_less and number else number
    return f'did you mean "{subject} {"<=" if is_upper else ">="} {factor:.4g} * {baseline}"?'


def guess_metric(text: str) -> str:
    """Returns the metric that a text names, or that its everyday words point to; "" for none."""
    named = [word for word in re.findall(r"\w+", text) if word in metric_names.read_declarations()]
    guessed = [metric for pattern, metric in _TOPICS.items() if re.search(pattern, text.lower())]
    return next(iter([*named, *guessed]), "")
