// Sends each new line or datagram to all addresses among its arguments.
const udp = require("dgram").createSocket("udp4");
const seen = new Set();

function flood(id) {
  if (seen.has(id)) return;
  seen.add(id);
  console.log("got", id);
  for (const peer of process.argv.slice(2)) udp.send(id, 7000, peer);
}

require("readline").createInterface({ input: process.stdin }).on("line", flood);
udp.on("message", (data) => flood(data.toString())).bind(7000);
