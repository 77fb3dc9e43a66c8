// A service on @grpc/grpc-js. See README.md here.
'use strict'

const assert = require('node:assert')
const { once } = require('node:events')
const grpc = require('@grpc/grpc-js')
const loader = require('@grpc/proto-loader')

const [proto, node, ...others] = process.argv.slice(2)
const files = ['types', 'streams', 'groups', 'cluster'].map((name) => `weir/v1/${name}.proto`)
const options = { includeDirs: [proto], keepCase: true, longs: String, oneofs: true }
const { Streams, Groups } = grpc.loadPackageDefinition(loader.loadSync(files, options)).weir.v1
const credentials = grpc.credentials.createInsecure()

const append = (stream, value = 'v', more = {}) =>
  ({ stream: Buffer.from(stream), fields: [{ name: Buffer.from('n'), value: Buffer.from(value) }], ...more })

const hangLimit = 300
const isStrict = 'WEIR_TEST_LONG' in process.env

const call = (client, method, request, seconds = hangLimit) => new Promise((resolve, reject) => {
  const deadline = Date.now() + 1000 * seconds
  client[method](request, { deadline }, (error, answer) => error ? reject(error) : resolve(answer))
})

async function severalAddresses () {
  const several = new Streams(`ipv4:${[node, ...others].join(',')}`, credentials)
  await call(several, 'Append', append('several'))
  several.close()
  const named = new Streams(node, credentials, { 'grpc.default_authority': '%2Frun%2Fweir:1,[::1]:2' })
  await call(named, 'Append', append('several'))
  named.close()
}

async function largeEntries (client) {
  for (const size of [100, 1000000, 100]) await call(client, 'Append', append('large', 'x'.repeat(size)))
  const sizes = []
  for await (const page of client.Range({ stream: Buffer.from('large') })) {
    sizes.push(...page.entries.map((entry) => entry.fields[0].value.length))
  }
  assert.deepStrictEqual(sizes, [100, 1000000, 100])
}

async function manyFailures (client) {
  const low = append('several', 'v', { exact_id: { ms: 1, seq: 1 } })
  const many = client.AppendMany()
  many.write({ appends: Array(40000).fill(low) })
  many.end()
  const [answer] = await once(many, 'data')
  assert.strictEqual(answer.results.length, 40000)
  assert(answer.results.every((result) => result.failure.reason === 'ID_NOT_ABOVE'))
}

// Writes that were on their way may have happened; soon there is nobody to send them to.
async function alone (client) {
  for (let turn = 0; turn < (isStrict ? 20 : hangLimit / 2); turn++) {
    const error = await call(client, 'Append', append('several'), 2).then(assert.fail, (error) => error)
    assert.strictEqual(error.code, grpc.status.DEADLINE_EXCEEDED, error.message)
    const details = error.metadata.get('grpc-status-details-bin')
    // A slow machine delays the node's answer beyond the deadline.
    if (details.length === 0 && !isStrict) continue
    assert.strictEqual(details.length, 1, 'the node answers before the deadline')
    if (details[0].includes('NONE')) return
  }
  assert.fail('nothing is ever certain')
}

async function consume (client) {
  const [groups, names] = [new Groups(node, credentials), { stream: 'jobs', group: 'g' }]
  await call(groups, 'CreateGroup', names)
  await call(client, 'Append', append('jobs'))
  const consuming = groups.Consume()
  consuming.write({ ...names, credit_entries: 1 })
  const counts = []
  for await (const { deliveries = [] } of consuming) {
    for (const { token, deliveries: count } of deliveries) {
      counts.push(count)
      if (count === '1') consuming.write({ settlements: [{ token, action: 'RETRY' }], credit_entries: 1 })
      else consuming.end({ settlements: [{ token, action: 'ACK' }] })
    }
  }
  assert.deepStrictEqual(counts, ['1', '2'])
  assert.deepStrictEqual(await call(groups, 'ListPending', names), {})
}

async function main () {
  await severalAddresses()
  const client = new Streams(node, credentials)
  await largeEntries(client)
  await manyFailures(client)
  await consume(client)
  console.log('alone')
  await once(process.stdin, 'data')
  await alone(client)
  console.log('as expected')
  process.exit(0)
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
