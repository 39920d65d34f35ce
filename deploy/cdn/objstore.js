// Signed links and purges for objstore.conf. It runs on njs 0.7.9 and later.
//
// nginx cannot purge by surrogate key. A purge touches a file for each key instead, and the times of
// a request's files are part of its cache key, so that earlier copies are never found again.
import crypto from 'crypto';
import fs from 'fs';

const MAX_FOLDERS = 8;
const MAX_PURGE_AGE_S = 300;
// The token is EXPIRES.ISSUED.SIGNER.STORE_MAC.EDGE_MAC, and the only parameter.
const LINK = /^([^?]*)\?objstore-token=((\d{1,10})\.\d+\.([\w-]+)\.[0-9a-f]{32})\.([0-9a-f]{64})$/;

function sign(r, text) {
    const secret = fs.readFileSync(r.variables.cdn_secret_file, 'utf8').trim();
    if (secret.length < 32) {
        throw new Error('The secret has fewer than 32 characters.');
    }
    return crypto.createHmac('sha256', secret).update(text).digest('hex');
}

// Both sides are hashed again, so that the time taken reveals nothing about the right value.
function isSigned(r, text, mac) {
    return sign(r, mac) === sign(r, sign(r, text));
}

// The request's path and query, with bytes outside ASCII percent-encoded.
function target(r) {
    const raw = r.rawVariables.request_uri;
    let text = '';
    for (let i = 0; i < raw.length; i++) {
        text += raw[i] < 128 ? String.fromCharCode(raw[i]) : '%' + raw[i].toString(16);
    }
    return text;
}

function action(r) {
    if (r.method === 'PURGE') {
        return 'purge';
    }
    // The store would drop a fragment, and its purges would miss this copy.
    if (target(r).includes('#')) {
        return 'refuse';
    }
    if (!/[?&]objstore-token=/.test(target(r))) {
        return 'serve';
    }
    const link = LINK.exec(target(r));
    const isValid = link && isSigned(r, `link ${r.variables.host} ${link[1]} ${link[2]}`, link[5]);
    return isValid && Date.now() / 1000 < Number(link[3]) ? 'serve' : 'refuse';
}

function originToken(r) {
    return sign(r, 'origin');
}

// The same keys as the store puts in Surrogate-Key.
function surrogateKeys(host, rawPath) {
    const tag = (letter, path) =>
        letter + crypto.createHash('sha256').update(`${host}/${path}`).digest('hex').slice(0, 20);
    let path = rawPath.slice(1);
    try {
        path = decodeURIComponent(path);
    } catch (error) {
        // The store refuses this path, and its errors are not cached.
    }
    const folders = path.split('/').slice(0, -1).slice(0, MAX_FOLDERS);
    const folderKeys = folders.map((_, i) => tag('p', folders.slice(0, i + 1).join('/') + '/'));
    return ['objstore', tag('b', ''), tag('k', path)].concat(folderKeys);
}

// Keys of objects and folders share 65,536 files each, which bounds the directory.
function fileOf(r, key) {
    return `${r.variables.cdn_purge_directory}/${/^[kp]/.test(key) ? key.slice(0, 5) : key}`;
}

function lastPurged(r, key) {
    const file = fs.statSync(fileOf(r, key), {throwIfNoEntry: false});
    return file ? file.mtimeMs : 0;
}

function cacheKey(r) {
    const host = r.variables.host;
    const url = target(r);
    const link = LINK.exec(url);
    const times = surrogateKeys(host, url.split('?')[0]).map(key => lastPurged(r, key));
    // All links of one signer to an object share a copy.
    return [host, times.join(','), link ? `signed ${link[4]} ${link[1]}` : `public ${url}`].join(' ');
}

// X-Objstore-Purge is TIME.MAC, and Surrogate-Key lists the keys.
function purge(r) {
    const keys = r.headersIn['Surrogate-Key'] || '';
    const proof = /^(\d{1,10})\.([0-9a-f]{64})$/.exec(r.headersIn['X-Objstore-Purge'] || '');
    if (!proof || !/^[0-9a-z][0-9a-z ]*$/.test(keys)
        || !isSigned(r, `purge ${proof[1]} ${keys}`, proof[2])
        || Date.now() / 1000 - Number(proof[1]) > MAX_PURGE_AGE_S) {
        r.return(403);
        return;
    }
    keys.split(' ').forEach(key => fs.writeFileSync(fileOf(r, key), ''));
    r.headersOut['X-Objstore-Purged'] = 'true';
    r.return(200, 'Purged\n');
}

export default {action, cacheKey, originToken, purge};
