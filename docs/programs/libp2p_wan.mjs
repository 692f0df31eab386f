// A gossipsub peer that subscribes only when it is connected to all others, so that its mesh does not favour near peers.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { gossipsub } from '@libp2p/gossipsub'
import { noise } from '@libp2p/noise'
import { yamux } from '@libp2p/yamux'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'

const { TESTBED_ADDRESS: address, TESTBED_PORT: port } = process.env
const peers = process.env.TESTBED_PEERS.split(',')
const TOPIC = 'testbed'
const TIMEOUT_MS = 60_000
const node = await createLibp2p({
  addresses: { listen: [`/ip4/${address}/tcp/${port}`] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  connectionManager: {
    maxIncomingPendingConnections: 100,
    dialTimeout: TIMEOUT_MS,
    addressDialTimeout: TIMEOUT_MS,
    inboundUpgradeTimeout: TIMEOUT_MS,
    inboundStreamProtocolNegotiationTimeout: TIMEOUT_MS,
    outboundStreamProtocolNegotiationTimeout: TIMEOUT_MS
  },
  connectionMonitor: { enabled: false }, // it closes a connection whose ping is late
  services: {
    identify: identify({ timeout: TIMEOUT_MS }),
    pubsub: gossipsub({
      emitSelf: true,
      heartbeatInterval: 4000,
      floodPublish: false, // in a small group, the source would serve all nodes itself
      globalSignaturePolicy: 'StrictNoSign', // signatures and hashes would cost CPU time
      msgIdFn: message => message.data.slice(0, 24)
    })
  }
})
const pubsub = node.services.pubsub
pubsub.addEventListener('message', ({ detail: { data } }) => {
  console.log(JSON.stringify({ deliver: new TextDecoder().decode(data.subarray(0, 24)).split(' ')[0] }))
  console.error(`${pubsub.getMeshPeers(TOPIC).length} of ${pubsub.getPeers().length} peers are in the mesh`)
})
createInterface({ input: process.stdin }).on('line', line => pubsub.publish(TOPIC, Buffer.from(line)))

async function dial (peer) {
  while (true) {
    try { return await node.dial(multiaddr(`/ip4/${peer.replace(':', '/tcp/')}`)) } catch { await sleep(500) }
  }
}
await Promise.all(peers.filter(peer => peer.split(':')[0] < address).map(dial))
while (pubsub.getPeers().length < peers.length) await sleep(100)
pubsub.subscribe(TOPIC)
while (pubsub.getMeshPeers(TOPIC).length < Math.min(4, peers.length)) await sleep(100)
console.log('meshed')
