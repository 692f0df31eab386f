"""The parameters of a topology. `signature` reads them from its `build` function."""
