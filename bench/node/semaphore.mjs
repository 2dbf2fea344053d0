// Plays a semaphoreLoad with redis-semaphore's default options, and prints its permitUses: see ../semaphore_load.go.
// Both are JSON, with durations in nanoseconds.
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'
import { RedlockSemaphore, Semaphore } from 'redis-semaphore'

const load = await json(process.stdin)
const clients = Array.from({ length: load.clients }, () => load.addrs.map((addr) => new Redis(`redis://${addr}`)))

async function withPermit(masters, name, work) {
  const semaphore =
    masters.length === 1 ? new Semaphore(masters[0], name, load.permits) : new RedlockSemaphore(masters, name, load.permits)
  await semaphore.acquire()
  await work()
  await semaphore.release()
}

for (const masters of clients) {
  await withPermit(masters, 'connect', () => {})
}

const start = process.hrtime.bigint()
const elapsed = () => Number(process.hrtime.bigint() - start)
const uses = []

async function runCaller(masters) {
  for (let asked = elapsed(); asked < load.length; asked = elapsed()) {
    await withPermit(masters, 'busy', async () => {
      const granted = elapsed()
      await sleep(Math.round((load.hold / 1e6) * (0.5 + Math.random()))) // a timer would truncate the milliseconds
      uses.push({ asked, granted, done: elapsed() })
    })
  }
}

await Promise.all(Array.from({ length: load.callers }, (_, i) => runCaller(clients[i % clients.length])))
clients.flat().forEach((connection) => connection.disconnect())
console.log(JSON.stringify(uses))
