// Runs oidc-provider on loopback for package openidtest. It prints its issuer, and ends when its standard input is closed.
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'

// The library's own pages load a font from another host.
const loginPage = `<!doctype html>
<html lang="en">
<title>Test provider</title>
<link rel="icon" href="data:,">
<form method="post">
  <label>Login <input name="login" autofocus></label>
  <button type="submit">Continue</button>
  <button type="submit" name="cancel" value="yes">Cancel</button>
</form>
</html>`

/**
 * Returns the claims of a login, which is also the subject.
 * @param {string} login
 */
function claimsOf(login) {
  const email = login.replace(/^unverified:/, '')
  const name = email.split('@')[0]
  return email.includes('@') ? { sub: login, name, email, email_verified: email === login } : { sub: login, name }
}

const server = createServer().listen(0, '127.0.0.1')
await once(server, 'listening')
const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [JSON.parse(process.argv[1])],
  claims: { email: ['email', 'email_verified'], profile: ['name'] },
  cookies: { keys: [randomUUID()] },
  features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
  findAccount: (_, login) => ({ accountId: login, claims: () => claimsOf(login) }),
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  pkce: { required: () => true },
  renderError: (context, error) => {
    context.body = error
  },
  ttl: { AccessToken: 600, AuthorizationCode: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
})

/**
 * Shows the login form, or accepts it together with the user's consent.
 * @param {import('node:http').IncomingMessage} request
 * @param {import('node:http').ServerResponse} response
 */
async function interact(request, response) {
  if (request.method !== 'POST') {
    response.setHeader('Content-Type', 'text/html; charset=utf-8').end(loginPage)
    return
  }
  const form = new URLSearchParams(await text(request))
  const accountId = form.get('login')
  if (!accountId || form.has('cancel')) {
    await provider.interactionFinished(request, response, { error: 'access_denied' })
    return
  }
  const { params } = await provider.interactionDetails(request, response)
  const grant = new provider.Grant({ accountId, clientId: String(params.client_id) })
  grant.addOIDCScope(String(params.scope))
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } })
}

const serveProtocol = provider.callback()
server.on('request', (request, response) => {
  // Without its session, the provider shows the form at each sign-in, so one browser can be several users.
  request.headers.cookie = request.headers.cookie?.replaceAll(/\b_session[^;]*;? ?/g, '')
  if (request.url?.startsWith('/interaction/')) {
    interact(request, response).catch(error => response.writeHead(400).end(String(error)))
  } else {
    serveProtocol(request, response)
  }
})

console.log(`issuer ${provider.issuer}`)
await text(process.stdin)
process.exit()
