// node-redis or ioredis with TLS and a user: appends to STREAM. `tls.cjs redis|ioredis`
const { readFileSync } = require('node:fs')

const { CA, PORT, PASSWORD, STREAM } = process.env
const [login, address] = [{ username: 'billing', password: PASSWORD }, { host: 'localhost', port: Number(PORT) }]
const ca = readFileSync(CA)

async function main () {
  if (process.argv[2] === 'ioredis') {
    const client = new (require('ioredis'))({ ...login, ...address, tls: { ca } })
    await client.xadd(STREAM, '*', 'a', 'b')
    await client.quit()
  } else {
    const client = await require('redis').createClient({ ...login, socket: { ...address, tls: true, ca } }).connect()
    await client.xAdd(STREAM, '*', { a: 'b' })
    await client.close()
  }
}

main()
