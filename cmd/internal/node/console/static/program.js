// Loads what the program declares, and works out where a browser reaches its gateway. Several pages use this.
import { desk, gateway, get } from './node.js'

/**
 * @typedef {{method: string, path: string, public: boolean, keyed: boolean, knows?: boolean, roles?: string[]}} ModuleRoute
 * @typedef {{name: string, idempotent: boolean, callers: string[] | null, granted?: string[], allowed?: string[]}} Method
 * @typedef {{name: string, subscribers: string[], watchers?: string[]}} Topic
 * @typedef {{name: string, about: string, routes: ModuleRoute[], methods: Method[], topics: Topic[]}} ProgramModule
 * @typedef {{scheme: string, address: string, serves_docs: boolean, token_scheme: string}} PublicAPI
 * @typedef {{node: string, address: string, modules: {name: string}[] | null}} ClusterMember
 * @typedef {{name: string, path: string, module?: string, service?: string, own?: boolean, why?: string,
 *   instances?: {address: string}[]}} ProxyRoute
 * @typedef {{method: string, path: string, route?: ModuleRoute, module?: string, proxy_route?: ProxyRoute, refusal?: string,
 *   near?: string[]}} RequestMatch
 *
 * @typedef {object} Program
 * @property {string} node runs the gateway, if any node does
 * @property {string} consoleNode serves this console
 * @property {boolean} hasGateway
 * @property {ProgramModule[]} modules
 * @property {PublicAPI} [api] is missing if there is no gateway, or if its release is too old. The modules then have no routes.
 * @property {ProxyRoute[]} proxyRoutes
 * @property {string[]} certificateHosts
 * @property {ClusterMember[]} members
 */

/**
 * Loads the program's description from a gateway, because only a gateway knows the routes.
 * @param {string} [gatewayNode] the node to ask; by default any that runs a gateway
 * @returns {Promise<Program>}
 */
export async function loadProgram(gatewayNode = '') {
  const [status, members] = await Promise.all([gateway(gatewayNode), get('/members')])
  const { modules, api } = await get(desk(status.node, '/program'))
  /** @type {{hosts: string[] | null}[]} */
  const certificates = status.gateway?.certificates || []
  return {
    node: status.node, consoleNode: members.asked, hasGateway: Boolean(status.gateway), modules, api, members: members.nodes,
    proxyRoutes: status.gateway?.routes || [], certificateHosts: certificates.flatMap(certificate => certificate.hosts || []),
  }
}

/**
 * Asks the gateway which route takes a request. The request is not sent.
 * @param {Program} program @param {string} method @param {string} path
 * @returns {Promise<RequestMatch>}
 */
export async function matchRequest(program, method, path) {
  return (await get(desk(program.node, '/program'), { method, path })).match
}

/** Returns the names of the nodes that run a module. @param {Program} program @param {string} module */
export function nodesOfModule(program, module) {
  return program.members.filter(member => member.modules?.some(m => m.name === module)).map(member => member.node)
}

/** Returns a route's method and path. A module that is an http.Handler takes any method below its prefix. @param {ModuleRoute} route */
export const routeName = route => route.method === '*' ? `${route.path}…` : `${route.method} ${route.path}`

/** @param {string} address */
const hostOf = address => address.slice(0, address.lastIndexOf(':'))

/** @param {string} host */
const isLoopback = host => host.startsWith('127.') || host === '[::1]' || host === 'localhost'

/** Returns the host at which other nodes reach a node. @param {Program} program @param {string} node */
function hostOfNode(program, node) {
  return hostOf(program.members.find(member => member.node === node)?.address || '') || location.hostname
}

/**
 * Says where a client on the console's machine reaches the gateway: at an origin, on a Unix socket, or for some reason not at all.
 * @param {Program} program
 * @returns {{origin?: string, socket?: string, problem?: string}}
 */
export function locateGateway(program) {
  if (!program.api?.address) return { problem: 'the gateway has no port of its own' }
  const { scheme, address } = program.api
  const port = address.match(/^[^/]*:(\d+)$/)?.[1]
  if (!port) return { socket: address, problem: 'the gateway listens on a Unix socket' }
  let host = hostOf(address)
  const nodeHost = hostOfNode(program, program.node)
  if (host === '0.0.0.0' || host === '[::]') {
    host = program.certificateHosts.find(name => !name.startsWith('*')) || nodeHost
  } else if (isLoopback(host) && !isLoopback(nodeHost) && nodeHost !== hostOfNode(program, program.consoleNode)) {
    return { problem: `the gateway listens on ${address} of another machine` }
  }
  return { origin: `${scheme}://${host}:${port}` }
}
