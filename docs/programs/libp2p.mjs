// One gossipsub peer, for the testbed.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { gossipsub } from '@libp2p/gossipsub'
import { noise } from '@libp2p/noise'
import { yamux } from '@libp2p/yamux'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'

const { TESTBED_ADDRESS: address, TESTBED_PORT: port, TESTBED_PEERS: peers } = process.env
const node = await createLibp2p({
  addresses: { listen: [`/ip4/${address}/tcp/${port}`] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  connectionGater: { denyDialMultiaddr: () => false },
  services: {
    identify: identify(),
    pubsub: gossipsub({ emitSelf: true, allowPublishToZeroTopicPeers: true, doPX: true })
  }
})
const pubsub = node.services.pubsub
pubsub.addEventListener('message', event => {
  console.log(JSON.stringify({ deliver: new TextDecoder().decode(event.detail.data).split(' ', 1)[0] }))
})
pubsub.subscribe('testbed')
createInterface({ input: process.stdin }).on('line', line => {
  pubsub.publish('testbed', new TextEncoder().encode(line)).catch(error => console.error(`${error}`))
})
for (const peer of peers.split(',')) {
  const target = multiaddr(`/ip4/${peer.replace(':', '/tcp/')}`)
  for (let tries = 20; tries > 0; tries--) {
    try { await node.dial(target); break } catch { await sleep(500) }
  }
}
