"""It waits for the store without a timeout. A machine that has lost its power never says so."""

from serve import MISTAKE, forward, serve

serve(lambda number: forward(number, timeout=None if MISTAKE else 1))
