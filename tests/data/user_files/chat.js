// A flood whose line reader also knows the output, as in most examples for Node.js.
const readline = require("node:readline");
const udp = require("node:dgram").createSocket("udp4");
const seen = new Set();

function deliver(id) {
  if (seen.has(id)) return;
  seen.add(id);
  console.log(JSON.stringify({ deliver: id }));
  for (const peer of process.env.TESTBED_PEERS.split(",")) {
    const [address, port] = peer.split(":");
    udp.send(id, Number(port), address);
  }
}

readline.createInterface(process.stdin, process.stdout).on("line", (line) => deliver(line.split(" ")[0]));
udp.on("message", (data) => deliver(String(data))).bind(Number(process.env.TESTBED_PORT));
