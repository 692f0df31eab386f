"""Tests a user's claims across cells, and suggests remedies for open ones. Start at
`user_claims`."""
