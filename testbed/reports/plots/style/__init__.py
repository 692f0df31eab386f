"""What plots share: the `theme` with its colours and texts, captions, fonts, ticks and legends."""
