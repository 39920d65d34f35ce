# Varnish as a CDN for objstore; see docs/cdn.md. Needs the digest module (varnish-vmod-digest).
# Set the backend's address and the secret's file, and use this as the main VCL.
vcl 4.1;

import blob;
import digest;
import proxy;
import std;

# The store's S3 port.
backend objstore {
    .host = "127.0.0.1";
    .port = "9000";
}

sub vcl_init {
    new secret = blob.blob(IDENTITY,
        regsuball(std.fileread("/etc/varnish/objstore.secret"), "\s", ""));
    if (secret.encode(IDENTITY) !~ "^.{32}") {
        std.log("The secret's file is unreadable or has fewer than 32 characters.");
        return (fail);
    }
}

# Refuses the request unless X-Objstore-Mac is the HMAC of X-Objstore-Signed.
sub require_signature {
    # Both sides are hashed again, so that the time taken reveals nothing about the right value.
    if (digest.hmac_sha256(secret.encode(IDENTITY), "0x" + req.http.X-Objstore-Mac) !=
        digest.hmac_sha256(secret.encode(IDENTITY),
            digest.hmac_sha256(secret.encode(IDENTITY), req.http.X-Objstore-Signed))) {
        return (synth(403, "Invalid signature"));
    }
    unset req.http.X-Objstore-Mac;
    unset req.http.X-Objstore-Signed;
}

# X-Objstore-Purge is TIME.MAC, and Surrogate-Key lists the keys.
sub handle_purge {
    if (req.http.X-Objstore-Purge !~ "^[0-9]{1,10}\.[0-9a-f]{64}$" ||
        req.http.Surrogate-Key !~ "^[0-9a-z][0-9a-z ]*$") {
        return (synth(403, "Invalid signature"));
    }
    set req.http.X-Objstore-Time = regsub(req.http.X-Objstore-Purge, "\..*", "");
    set req.http.X-Objstore-Mac = regsub(req.http.X-Objstore-Purge, ".*\.", "");
    set req.http.X-Objstore-Signed =
        "purge " + req.http.X-Objstore-Time + " " + req.http.Surrogate-Key;
    call require_signature;
    if (std.time(req.http.X-Objstore-Time, now - 1h) < now - 5m) {
        return (synth(403, "Expired"));
    }
    if (std.ban("obj.http.Surrogate-Key ~ " + regsuball(req.http.Surrogate-Key, " ", "|"))) {
        return (synth(200, "Purged"));
    }
    return (synth(500, std.ban_error()));
}

# The token is EXPIRES.ISSUED.SIGNER.STORE_MAC.EDGE_MAC, and the only parameter.
sub check_link {
    if (req.url !~ "^[^?]*\?objstore-token=[0-9]{1,10}\.[0-9]+\.[\w-]+\.[0-9a-f]{32}\.[0-9a-f]{64}$") {
        return (synth(403, "Invalid signature"));
    }
    set req.http.X-Objstore-Token = regsub(req.url, "^[^?]*\?objstore-token=", "");
    set req.http.X-Objstore-Mac = regsub(req.http.X-Objstore-Token, ".*\.", "");
    set req.http.X-Objstore-Signed = "link " + req.http.Host + " " + regsub(req.url, "\?.*", "")
        + " " + regsub(req.http.X-Objstore-Token, "\.[^.]*$", "");
    call require_signature;
    if (std.time(regsub(req.http.X-Objstore-Token, "\..*", ""), now) <= now) {
        return (synth(403, "Expired"));
    }
    set req.http.X-Objstore-Signer =
        regsub(req.http.X-Objstore-Token, "^[^.]*\.[^.]*\.([^.]*).*", "\1");
    unset req.http.X-Objstore-Token;
}

sub vcl_recv {
    if (req.method == "PURGE") {
        call handle_purge;
    }
    if (req.method != "GET" && req.method != "HEAD" && req.method != "OPTIONS") {
        return (synth(405));
    }
    if (!req.http.Host || req.url !~ "^/") {
        return (synth(400));
    }
    set req.http.Host = std.tolower(regsub(req.http.Host, ":[0-9]*$", ""));
    unset req.http.Authorization;
    unset req.http.Cookie;
    unset req.http.X-Objstore-Signer;
    if (req.url ~ "[?&]objstore-token=") {
        call check_link;
    }
    # The origin credential, and the visitor's address and scheme for the bucket's policy.
    set req.http.X-Objstore-Cdn =
        regsub(digest.hmac_sha256(secret.encode(IDENTITY), "origin"), "^0x", "")
        + " " + client.ip + " http";
    if (proxy.is_ssl()) {
        set req.http.X-Objstore-Cdn = req.http.X-Objstore-Cdn + "s";
    }
    if (req.method == "OPTIONS") {
        return (pass);
    }
    return (hash);
}

sub vcl_hash {
    hash_data(req.http.Host);
    if (req.http.X-Objstore-Signer) {
        # All links of one signer to an object share a copy.
        hash_data(regsub(req.url, "\?.*", ""));
        hash_data(req.http.X-Objstore-Signer);
    } else {
        hash_data(req.url);
    }
    return (lookup);
}

sub vcl_backend_response {
    # Nothing is served after its lifetime, but it is kept to be revalidated.
    set beresp.grace = 0s;
    # Varnish would check and decompress an object that is stored with Content-Encoding: gzip.
    if (beresp.http.Vary !~ "(?i)accept-encoding") {
        set beresp.filters = "";
    }
    if (bereq.uncacheable) {
        return (deliver);
    }
    # Only the store's explicit word makes a response cacheable.
    if (beresp.http.Surrogate-Control !~ "^max-age=[0-9]+$") {
        set beresp.keep = 0s;
        return (pass(10s));
    }
    set beresp.ttl = std.duration(regsub(beresp.http.Surrogate-Control, ".*=", "") + "s", 0s);
    set beresp.keep = 1h;
    return (deliver);
}

sub vcl_deliver {
    # Caches further downstream get no purges and check no signatures.
    if (resp.http.Surrogate-Control !~ "no-store") {
        unset resp.http.Surrogate-Control;
        unset resp.http.X-Accel-Expires;
        unset resp.http.Cloudflare-CDN-Cache-Control;
    }
    unset resp.http.Surrogate-Key;
    unset resp.http.Cache-Tag;
    if (obj.hits > 0) {
        set resp.http.X-Cache = "HIT";
    } else {
        set resp.http.X-Cache = "MISS";
    }
}

sub vcl_synth {
    set resp.http.Cache-Control = "no-store";
    if (resp.status == 200) {
        set resp.http.X-Objstore-Purged = "true";
    } else if (resp.status == 405) {
        set resp.http.Allow = "GET, HEAD, OPTIONS";
    }
}
