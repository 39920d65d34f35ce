# Runs in a new container: the store must start, and return what it was given.
set -eu
export MINIO_ROOT_USER=smoke MINIO_ROOT_PASSWORD=smoke-test-password
objstore server /data --address 127.0.0.1:9000 --console-address 127.0.0.1:9001 &
s3() {
    curl --fail --silent --show-error --noproxy '*' --max-time 120 --aws-sigv4 aws:amz:us-east-1:s3 \
        --user "$MINIO_ROOT_USER:$MINIO_ROOT_PASSWORD" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}
# A start under emulation takes minutes.
for _ in $(seq 450); do
    kill -0 $!
    curl --fail --silent --noproxy '*' --max-time 10 http://127.0.0.1:9000/ready && break
    sleep 2
done
s3 --request PUT http://127.0.0.1:9000/smoke
body="$(mktemp)"
for size in 4096 16777216; do
    head -c "$size" /dev/urandom > "$body"
    s3 --upload-file "$body" http://127.0.0.1:9000/smoke/object
    s3 http://127.0.0.1:9000/smoke/object | cmp - "$body"
done
kill $!
wait $!
