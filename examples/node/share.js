// Uploads a file, lists the bucket, and prints a link that anyone can use for an hour.
import { open } from "node:fs/promises";
import { basename } from "node:path";

import {
  CreateBucketCommand,
  GetObjectCommand,
  HeadBucketCommand,
  S3Client,
  paginateListObjectsV2,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL, AWS_REGION } = process.env;
const [bucket, path] = process.argv.slice(2);
if (!path || !AWS_ACCESS_KEY_ID || !AWS_SECRET_ACCESS_KEY) {
  console.error("Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, then: node share.js BUCKET FILE");
  process.exit(2);
}

const client = new S3Client({
  endpoint: AWS_ENDPOINT_URL || "http://127.0.0.1:9000",
  region: AWS_REGION || "us-east-1",
  credentials: { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY },
  // The bucket goes in the path, so it needs no DNS name of its own.
  forcePathStyle: true,
});

async function createIfMissing(Bucket) {
  try {
    await client.send(new HeadBucketCommand({ Bucket }));
  } catch (error) {
    if (error.name !== "NotFound") throw error;
    await client.send(new CreateBucketCommand({ Bucket }));
  }
}

try {
  const file = await open(path);
  const object = { Bucket: bucket, Key: basename(path) };
  await createIfMissing(bucket);

  // Upload streams the file, in parts if it is large.
  await new Upload({ client, params: { ...object, Body: file.createReadStream() } }).done();

  for await (const page of paginateListObjectsV2({ client }, { Bucket: bucket })) {
    for (const { Key, Size } of page.Contents ?? []) console.log(`${Key} (${Size} bytes)`);
  }

  console.log(await getSignedUrl(client, new GetObjectCommand(object), { expiresIn: 3600 }));
} catch (error) {
  const isDenied = error.$metadata?.httpStatusCode === 403;
  console.error(isDenied ? "Access was denied. Check the key and its permissions." : `${error}`);
  process.exitCode = 1;
}
