/* HighwayHash-256. The reference is objstore_features/minio_volume/highwayhash.py. */

#include "native.h"

#define PACKET 32

struct state {
    uint64_t v0[4], v1[4], mul0[4], mul1[4];
};

static const uint8_t ZIPPER[16] = {3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7};

INLINE uint64_t swap_halves(uint64_t word) { return word << 32 | word >> 32; }

INLINE void add_zipped(uint64_t *to, const uint64_t *from)
{
    uint64_t zipped[2] = {0, 0};
#pragma GCC unroll 16
    for (int i = 0; i < 16; i++)
        zipped[i / 8] |= (from[ZIPPER[i] / 8] >> ZIPPER[i] % 8 * 8 & 255) << i % 8 * 8;
    to[0] += zipped[0];
    to[1] += zipped[1];
}

static void update(struct state *s, const void *packet)
{
    uint64_t words[4];
    memcpy(words, packet, PACKET);
    for (int i = 0; i < 4; i++) {
        s->v1[i] += s->mul0[i] + words[i];
        s->mul0[i] ^= (uint32_t)s->v1[i] * (s->v0[i] >> 32);
        s->v0[i] += s->mul1[i];
        s->mul1[i] ^= (uint32_t)s->v0[i] * (s->v1[i] >> 32);
    }
    for (int i = 0; i < 4; i += 2) {
        add_zipped(s->v0 + i, s->v1 + i);
        add_zipped(s->v1 + i, s->v0 + i);
    }
}

#if defined(__x86_64__)
#include <immintrin.h>
#define LOAD(address) _mm256_loadu_si256((const void *)(address))

/* Adds all whole packets, and returns their size. */
__attribute__((target("avx2"))) static size_t update_avx2(struct state *s, const uint8_t *data,
                                                          size_t size)
{
    __m256i zipper = _mm256_broadcastsi128_si256(_mm_loadu_si128((const void *)ZIPPER));
    __m256i v0 = LOAD(s->v0), v1 = LOAD(s->v1), mul0 = LOAD(s->mul0), mul1 = LOAD(s->mul1);
    size_t at = 0;
    for (; size - at >= PACKET; at += PACKET) {
        v1 = _mm256_add_epi64(v1, _mm256_add_epi64(mul0, LOAD(data + at)));
        mul0 ^= _mm256_mul_epu32(v1, _mm256_srli_epi64(v0, 32));
        v0 = _mm256_add_epi64(v0, mul1);
        mul1 ^= _mm256_mul_epu32(v0, _mm256_srli_epi64(v1, 32));
        v0 = _mm256_add_epi64(v0, _mm256_shuffle_epi8(v1, zipper));
        v1 = _mm256_add_epi64(v1, _mm256_shuffle_epi8(v0, zipper));
    }
    __m256i result[4] = {v0, v1, mul0, mul1};
    memcpy(s, result, sizeof *s);
    return at;
}
#else
#define update_avx2(s, data, size) 0
#endif

/* Adds the last 1 to 31 bytes. */
static void update_tail(struct state *s, const uint8_t *tail, size_t size)
{
    uint8_t packet[PACKET] = {0};
    uint32_t halves[8];
    size_t odd = size % 4, whole = size - odd;
    memcpy(halves, s->v1, PACKET);
    for (int i = 0; i < 8; i++)
        halves[i] = halves[i] << size | halves[i] >> (32 - size);
    memcpy(s->v1, halves, PACKET);
    for (int i = 0; i < 4; i++)
        s->v0[i] += (uint64_t)size << 32 | size;
    memcpy(packet, tail, whole);
    if (size >= 16) {
        memcpy(packet + 28, tail + size - 4, 4);
    } else if (odd) {
        packet[16] = tail[whole];
        packet[17] = tail[whole + odd / 2];
        packet[18] = tail[size - 1];
    }
    update(s, packet);
}

static void hash(const char *key, const uint8_t *data, size_t size, int use_avx2, uint64_t *out)
{
    struct state s = {
        .mul0 = {0xdbe6d5d5fe4cce2f, 0xa4093822299f31d0, 0x13198a2e03707344, 0x243f6a8885a308d3},
        .mul1 = {0x3bd39e10cb0ef593, 0xc0acf169b5f18a8c, 0xbe5466cf34e90c6c, 0x452821e638d01377}};
    uint64_t words[4];
    memcpy(words, key, PACKET);
    for (int i = 0; i < 4; i++) {
        s.v0[i] = s.mul0[i] ^ words[i];
        s.v1[i] = s.mul1[i] ^ swap_halves(words[i]);
    }
    size_t at = use_avx2 ? update_avx2(&s, data, size) : 0;
    for (; size - at >= PACKET; at += PACKET)
        update(&s, data + at);
    if (at < size)
        update_tail(&s, data + at, size - at);
    for (int round = 0; round < 10; round++) {
        for (int i = 0; i < 4; i++)
            words[i] = swap_halves(s.v0[i ^ 2]);
        update(&s, words);
    }
    for (int i = 0; i < 4; i += 2) {
        uint64_t low = s.v1[i] + s.mul1[i], high = (s.v1[i + 1] + s.mul1[i + 1]) << 2 >> 2;
        out[i] = (s.v0[i] + s.mul0[i]) ^ low << 1 ^ low << 2;
        out[i + 1] =
            (s.v0[i + 1] + s.mul0[i + 1]) ^ (high << 1 | low >> 63) ^ (high << 2 | low >> 62);
    }
}

PyObject *highway_hash(PyObject *Py_UNUSED(module), PyObject *args)
{
    const char *key, *data;
    Py_ssize_t key_size, size;
    int vectors;
    uint64_t digest[4];
    if (!PyArg_ParseTuple(args, "y#y#i", &key, &key_size, &data, &size, &vectors))
        return NULL;
    if (key_size != PACKET)
        return PyErr_Format(PyExc_ValueError, "the key must have 32 bytes");
    int use_avx2 = vectors >= AVX2 && best_vectors() >= AVX2;
    Py_BEGIN_ALLOW_THREADS
    hash(key, (const uint8_t *)data, size, use_avx2, digest);
    Py_END_ALLOW_THREADS
    return PyBytes_FromStringAndSize((const char *)digest, sizeof digest);
}
