// @grpc/grpc-js with TLS and a user: appends to STREAM.
const { readFileSync } = require('node:fs')
const grpc = require('@grpc/grpc-js')
const loader = require('@grpc/proto-loader')

const { CA, GRPC_PORT, PASSWORD, STREAM } = process.env
const definition = loader.loadSync('weir/v1/streams.proto', { includeDirs: [`${__dirname}/../../../proto`] })
const { Streams } = grpc.loadPackageDefinition(definition).weir.v1
const client = new Streams(`localhost:${GRPC_PORT}`, grpc.credentials.createSsl(readFileSync(CA)))
const login = new grpc.Metadata()
login.set('authorization', `Basic ${btoa(`billing:${PASSWORD}`)}`)
const fields = [{ name: Buffer.from('a'), value: Buffer.from('b') }]
client.append({ stream: Buffer.from(STREAM), fields }, login, (error) => {
  if (error) throw error
  client.close()
})
