/** A real provider of OpenID Connect on loopback. Tests can stop it, replace its key and change what it issues. */
import { generateKeyPairSync, type KeyObject, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import Provider, { type Configuration } from 'oidc-provider';

export const CLIENT = { id: 'holdfast', secret: 'secret of the tests: +/%' };
const VALID_SECONDS = 600;
/** The pages of the package would load a font from another host. */
const LOGIN_PAGE = `<!doctype html><title>Provider</title>
<form><label>User <input name="user"></label><button>Continue</button><button name="deny">Deny</button></form>`;

export interface Faults {
  isDown?: boolean;
  isAddressUnverified?: boolean;
  /** Replaces parameters of the browser's request for a code. */
  request?: Record<string, string>;
  /** Replaces claims of the ID token, which gets a valid signature. */
  claims?: Record<string, unknown>;
  /** Signs the ID token in place of the published key. */
  signer?: SigningKey;
}

interface SigningKey {
  privateKey: KeyObject;
  /** The ID of the key. Without one, a token keeps that of the published key. */
  kid?: string;
}

export const newKey = (): SigningKey => generateKeyPairSync('rsa', { modulusLength: 2_048 });

export class TestProvider {
  issuer = '';
  faults: Faults = {};
  /** Why the provider last refused to exchange a code. */
  lastRefusal: string | undefined;
  private redirectUri = '';
  private listener: RequestListener | undefined;
  private readonly server = createServer((request, response) => {
    if (this.faults.isDown) response.destroy();
    else this.listener?.(request, response);
  });

  private readonly groups: Record<string, string[]>;

  /** `groups` has the groups of each user. */
  constructor(groups: Record<string, string[]>) {
    this.groups = groups;
  }

  async start(redirectUri: string) {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    this.issuer = `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
    this.redirectUri = redirectUri;
    this.rotateKey();
  }

  close() {
    this.server.close();
    this.server.closeAllConnections();
  }

  /** From now on, the provider has only a new key, which this returns. */
  rotateKey(): SigningKey {
    const key = { ...newKey(), kid: randomUUID() };
    const provider = new Provider(this.issuer, this.configuration(key));
    provider.on('grant.error', (_, error) => {
      this.lastRefusal = error.error_detail;
    });
    provider.use(async (context, next) => {
      const { request, claims, signer } = this.faults;
      if (context.path === '/auth') context.query = { ...context.query, ...request };
      await next();
      const body = context.body as { id_token?: string } | undefined;
      if (body?.id_token && (claims || signer))
        body.id_token = signAgain(body.id_token, { ...key, ...signer }, claims);
    });
    const serve = provider.callback();
    this.listener = (request, response) =>
      request.url?.startsWith('/interaction/')
        ? logIn(provider, request, response)
        : serve(request, response);
    return key;
  }

  private configuration({ privateKey, kid }: SigningKey): Configuration {
    const expiring = ['AccessToken', 'Grant', 'IdToken', 'Interaction', 'Session'];
    return {
      clients: [{ client_id: CLIENT.id, client_secret: CLIENT.secret, redirect_uris: [this.redirectUri] }],
      jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid }] },
      pkce: { required: () => true },
      claims: { email: ['email', 'email_verified'], profile: ['groups'] },
      conformIdTokenClaims: false, // The ID token has all claims, as with most providers.
      cookies: { keys: ['key of the tests'] },
      features: { devInteractions: { enabled: false } },
      ttl: Object.fromEntries(expiring.map((kind) => [kind, VALID_SECONDS])),
      renderError: (context, error) => {
        context.body = error;
      },
      findAccount: (_, user) => ({
        accountId: user,
        claims: () => ({
          sub: user,
          email: `${user}@example.com`,
          email_verified: !this.faults.isAddressUnverified,
          groups: this.groups[user],
        }),
      }),
    };
  }
}

/** Asks for a user, who needs no password and consents to everything. */
async function logIn(provider: Provider, request: IncomingMessage, response: ServerResponse) {
  const form = new URL(request.url ?? '', provider.issuer).searchParams;
  if (form.has('deny')) return provider.interactionFinished(request, response, { error: 'access_denied' });
  const accountId = form.get('user');
  if (!accountId) return response.writeHead(200, { 'content-type': 'text/html' }).end(LOGIN_PAGE);
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId, clientId: CLIENT.id });
  grant.addOIDCScope(String(params.scope));
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

function signAgain(token: string, { privateKey, kid }: SigningKey, claims = {}): string {
  const [header = '', payload = ''] = token.split('.');
  const text = `${changePart(header, { kid })}.${changePart(payload, claims)}`;
  return `${text}.${sign('sha256', Buffer.from(text), privateKey).toString('base64url')}`;
}

function changePart(part: string, changes: object): string {
  const fields = JSON.parse(Buffer.from(part, 'base64url').toString());
  return Buffer.from(JSON.stringify({ ...fields, ...changes })).toString('base64url');
}
