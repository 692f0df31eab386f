"""Tests a user's claims across cells. Start at `user_claims`."""
