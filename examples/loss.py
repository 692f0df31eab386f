"""Does gossip take twice as long if half the packets are lost?    sudo python3 examples/loss.py"""

import testbed

LOSSES, REPEATS = (0, 0.25, 0.5, 0.75), 12

with testbed.Network("hierarchy", nodes=32, depth=2) as net:
    gossip = net.start_gossip("push", fan_out=2, round_s=0.2)
    for loss in LOSSES:
        net.set_loss(loss)
        for spread in gossip.measure_spread(REPEATS, source="random"):
            print(f"{loss:.0%} loss: {spread}")
        gossip.save("my_loss", claims=["C5"], plots=False)  # each run keeps the loss that it had
gossip.save("my_loss").show()  # now with the plots
