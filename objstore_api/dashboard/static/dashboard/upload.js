// Sends one file to the REST API on this origin, so the bucket needs no CORS rule.

const SINGLE_REQUEST_BYTES = 16 << 20;
const PARALLEL_PARTS = 4;
const RETRY_DELAYS_MS = [500, 2000, 5000];
const TRANSIENT = [0, 408, 429, 500, 502, 503, 504];

const failure = (status, message) => Object.assign(new Error(message), { status });

// A browser opens six connections to a host, and the pages need some of them.
let freeConnections = 4;
const waitingRequests = [];

async function withConnection(request) {
  if (--freeConnections < 0) await new Promise((resolve) => waitingRequests.push(resolve));
  try {
    return await request();
  } finally {
    freeConnections++;
    waitingRequests.shift()?.();
  }
}

export class Upload {
  #session = null;
  #stored = new Set();
  #sent = new Map();
  #requests = new Set();
  cancelled = false;

  /** `target` has bucket, tenant and csrf. Without `replace`, an existing key fails with 412. */
  constructor(target, key, file, replace, onProgress) {
    Object.assign(this, { target, key, file, replace, onProgress });
  }

  get sentBytes() {
    return [...this.#sent.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** After a failure, running it again sends only the missing parts. */
  async run() {
    const { file, key, target: { bucket } } = this;
    const type = file.type || "application/octet-stream";
    const condition = this.replace ? {} : { "If-None-Match": "*" };
    if (file.size <= SINGLE_REQUEST_BYTES) {
      const headers = { "Content-Type": type, ...condition };
      await this.#send("PUT", `buckets/${bucket}/objects/${encodeURIComponent(key)}`, file, headers);
      return;
    }
    if (!this.replace && await this.#exists()) throw failure(412, "Already exists");
    const wanted = { bucket, key, total_size: file.size, content_type: type };
    this.#session ??= await this.#send("POST", "uploads", JSON.stringify(wanted));
    try {
      await this.#sendParts();
      await this.#send("POST", `uploads/${this.#session.upload_id}/complete`, null, condition);
    } catch (error) {
      if (this.cancelled || error.status === 404) this.discard();
      throw error;
    }
  }

  cancel() {
    this.cancelled = true;
    for (const request of this.#requests) request.abort();
  }

  /** Drop the stored parts. This also works while the page is closing. */
  discard() {
    if (!this.#session) return;
    const options = { method: "DELETE", headers: this.#credentials, keepalive: true };
    fetch(`/api/v1/uploads/${this.#session.upload_id}`, options).catch(console.warn);
    this.#session = null;
    this.#stored.clear();
    this.#sent.clear();
  }

  get #credentials() {
    return { "X-CSRFToken": this.target.csrf, "X-Objstore-Tenant": this.target.tenant };
  }

  async #exists() {
    const query = new URLSearchParams({ prefix: this.key, delimiter: "/", limit: 1 });
    const { results } = await this.#send("GET", `buckets/${this.target.bucket}/objects?${query}`);
    return results[0]?.key === this.key;
  }

  async #sendParts() {
    const { upload_id: id, chunk_size: size, missing_parts: numbers } = this.#session;
    const waiting = numbers.filter((number) => !this.#stored.has(number));
    const work = async () => {
      while (waiting.length) {
        const number = waiting.shift();
        const part = this.file.slice((number - 1) * size, number * size);
        await this.#send("PUT", `uploads/${id}/parts/${number}`, part);
        this.#stored.add(number);
      }
    };
    const outcomes = await Promise.allSettled(Array.from({ length: PARALLEL_PARTS }, work));
    const failed = outcomes.find(({ reason }) => reason);
    if (failed) throw failed.reason;
  }

  async #send(method, path, body, headers) {
    for (let attempt = 0; !this.cancelled; attempt++) {
      const { status, response } = await withConnection(
        () => (this.cancelled ? { status: 0 } : this.#request(method, path, body, headers)),
      );
      if (status >= 200 && status < 300) return response;
      this.#sent.delete(path);
      if (!TRANSIENT.includes(status) || attempt === RETRY_DELAYS_MS.length) {
        throw failure(status, response?.detail ?? (status ? `HTTP ${status}` : "The connection failed."));
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAYS_MS[attempt]));
    }
    throw failure(0, "Cancelled");
  }

  // fetch() cannot report the progress of a request body.
  #request(method, path, body, headers) {
    const request = new XMLHttpRequest();
    request.open(method, `/api/v1/${path}`);
    request.responseType = "json";
    for (const pair of Object.entries({ ...this.#credentials, ...headers })) request.setRequestHeader(...pair);
    if (method === "PUT") {
      this.#requests.add(request);
      request.upload.onprogress = ({ loaded }) => {
        this.onProgress(Math.max(loaded - (this.#sent.get(path) ?? 0), 0));
        this.#sent.set(path, loaded);
      };
    }
    return new Promise((resolve) => {
      request.onloadend = () => {
        this.#requests.delete(request);
        resolve(request);
      };
      request.send(body);
    });
  }
}
