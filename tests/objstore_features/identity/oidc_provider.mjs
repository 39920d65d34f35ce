// npm's oidc-provider on loopback. It prints its URL, and its log-in form takes any name.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${server.address().port}`;
const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const groups = { ann: ["home"], bob: ["Former consoleAdmin"] };
const provider = new Provider(url, {
  clients: [{
    client_id: "app",
    client_secret: "client-secret",
    grant_types: ["authorization_code", "client_credentials"],
    redirect_uris: ["http://testserver/oauth_callback"],
  }],
  jwks: { keys: [privateKey.export({ format: "jwk" })] },
  claims: { profile: ["preferred_username", "groups"] },
  pkce: { required: () => false },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, preferred_username: sub, groups: groups[sub] }),
  }),
  extraTokenClaims: () => ({ preferred_username: "robot", groups: ["home"] }),
  features: {
    clientCredentials: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: () => ({ scope: "", audience: "app", accessTokenFormat: "jwt" }),
    },
  },
});
server.on("request", provider.callback());
console.log(url);
