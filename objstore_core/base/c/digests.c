/* The compression functions of MD5 (RFC 1321) and SHA-256 (FIPS 180-4), for eight messages at
 * once. Padding and the round constants come from hashing/md5.py. */

#include "native.h"

#ifdef __x86_64__
#include <cpuid.h>
#include <immintrin.h>
#endif

enum { LANES = 8, BLOCK = 64, MD5_WORDS = 4, ALL_WORDS = 12, ROUNDS = 64 };

/* One word of each lane. */
typedef uint32_t words __attribute__((vector_size(4 * LANES)));

struct constants {
    uint32_t md5[ROUNDS], sha256[ROUNDS];
};

typedef void kernel(words *state, const char **next, size_t blocks, const struct constants *k);

#ifdef __clang__
#define SHUFFLE(a, b, ...) __builtin_shufflevector(a, b, __VA_ARGS__)
#else
#define SHUFFLE(a, b, ...) __builtin_shuffle(a, b, (words){__VA_ARGS__})
#endif

#define UNROLL _Pragma("GCC unroll 64")

/* Turns eight words of each lane into one vector for each word. */
INLINE void transpose(words *out, const char **next, size_t offset)
{
    words rows[LANES], pairs[LANES], quads[LANES];
    UNROLL for (int i = 0; i < LANES; i++)
        memcpy(&rows[i], next[i] + offset, sizeof(words));
    UNROLL for (int i = 0; i < LANES; i += 2) {
        pairs[i] = SHUFFLE(rows[i], rows[i + 1], 0, 8, 1, 9, 4, 12, 5, 13);
        pairs[i + 1] = SHUFFLE(rows[i], rows[i + 1], 2, 10, 3, 11, 6, 14, 7, 15);
    }
    UNROLL for (int i = 0; i < 4; i++) {
        int from = i / 2 * 4 + i % 2;
        quads[2 * i] = SHUFFLE(pairs[from], pairs[from + 2], 0, 1, 8, 9, 4, 5, 12, 13);
        quads[2 * i + 1] = SHUFFLE(pairs[from], pairs[from + 2], 2, 3, 10, 11, 6, 7, 14, 15);
    }
    UNROLL for (int i = 0; i < 4; i++) {
        out[i] = SHUFFLE(quads[i], quads[i + 4], 0, 1, 2, 3, 8, 9, 10, 11);
        out[i + 4] = SHUFFLE(quads[i], quads[i + 4], 4, 5, 6, 7, 12, 13, 14, 15);
    }
}

#define NAMED(name) name##_portable
#define TARGET
#include "rounds.h"

#ifdef __x86_64__
#define NAMED(name) name##_avx2
#define TARGET __attribute__((target("avx2")))
#include "rounds.h"

#define NAMED(name) name##_avx512
#define TARGET __attribute__((target("avx2,avx512f,avx512vl")))
#define HAS_TERNARY_LOGIC
#include "rounds.h"
#endif

/* By `enum vectors`, and by whether SHA-256 is wanted. Without AVX2, it would be slower than OpenSSL's. */
static kernel *const kernels[][2] = {
    {md5_portable, NULL},
#ifdef __x86_64__
    {md5_avx2, both_avx2},
    {md5_avx512, both_avx512},
#endif
};

enum vectors best_vectors(void)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2"))
        return __builtin_cpu_supports("avx512vl") ? AVX512 : AVX2;
#endif
    return PORTABLE;
}

int has_sha_instructions(void)
{
#ifdef __x86_64__
    unsigned a, b, c, d;
    return __get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & bit_SHA);
#else
    return 1;
#endif
}

struct run {
    const char *next, *end;
};

struct lane {
    uint32_t state[ALL_WORDS];
    Py_ssize_t word_count, run_count, current;
    struct run *runs;
};

/* Compresses until some lane reaches the end of a run. Returns 0 if no lane had blocks left. */
static int advance(struct lane *lanes, enum vectors vectors, const struct constants *k)
{
    struct run *runs[LANES], *shortest = NULL;
    int with_sha256 = 0;
    for (int i = 0; i < LANES; i++) {
        runs[i] = lanes[i].current < lanes[i].run_count ? &lanes[i].runs[lanes[i].current] : NULL;
        if (runs[i] == NULL)
            continue;
        with_sha256 |= lanes[i].word_count == ALL_WORDS;
        if (shortest == NULL || runs[i]->end - runs[i]->next < shortest->end - shortest->next)
            shortest = runs[i];
    }
    if (shortest == NULL)
        return 0;

    words state[ALL_WORDS] = {0};
    const char *next[LANES];
    size_t length = shortest->end - shortest->next;
    for (int i = 0; i < LANES; i++) {
        next[i] = (runs[i] ? runs[i] : shortest)->next; /* an idle lane's result is dropped */
        for (int word = 0; word < ALL_WORDS; word++)
            state[word][i] = lanes[i].state[word];
    }
    kernels[vectors][with_sha256](state, next, length / BLOCK, k);
    for (int i = 0; i < LANES; i++) {
        if (runs[i] == NULL)
            continue;
        for (int word = 0; word < ALL_WORDS; word++)
            lanes[i].state[word] = state[word][i];
        runs[i]->next += length;
        lanes[i].current += runs[i]->next == runs[i]->end;
    }
    return 1;
}

static int invalid(const char *message)
{
    PyErr_SetString(PyExc_ValueError, message);
    return 0;
}

/* Tuples and bytes are immutable, so the pointers stay valid while the GIL is released. */
static int parse_lane(PyObject *item, struct lane *lane, enum vectors vectors)
{
    PyObject *runs, *piece;
    const char *state;
    Py_ssize_t size, start, end;
    if (!PyArg_ParseTuple(item, "y#O!", &state, &size, &PyTuple_Type, &runs))
        return 0;
    if (size != 4 * MD5_WORDS && (size != 4 * ALL_WORDS || vectors == PORTABLE))
        return invalid("a state has 16 bytes, or 48 with AVX2");
    memcpy(lane->state, state, size);
    lane->word_count = size / 4;
    lane->run_count = PyTuple_Size(runs);
    if ((lane->runs = PyMem_New(struct run, lane->run_count)) == NULL) {
        PyErr_NoMemory();
        return 0;
    }
    for (Py_ssize_t i = 0; i < lane->run_count; i++) {
        if (!PyArg_ParseTuple(PyTuple_GetItem(runs, i), "Snn", &piece, &start, &end))
            return 0;
        if (start < 0 || end < start || end > PyBytes_Size(piece) || (end - start) % BLOCK)
            return invalid("a run consists of whole blocks within its piece");
        const char *content = PyBytes_AsString(piece);
        lane->runs[i] = (struct run){content + start, content + end};
    }
    return 1;
}

static PyObject *states_of(const struct lane *lanes, Py_ssize_t count)
{
    PyObject *states = PyList_New(count);
    for (Py_ssize_t i = 0; states != NULL && i < count; i++) {
        PyObject *one = PyBytes_FromStringAndSize((char *)lanes[i].state, 4 * lanes[i].word_count);
        if (one == NULL || PyList_SetItem(states, i, one) < 0)
            Py_CLEAR(states);
    }
    return states;
}

PyObject *compress_lanes(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *given, *result = NULL;
    const char *table;
    Py_ssize_t table_size, parsed = 0;
    unsigned vectors;
    struct constants k;
    struct lane lanes[LANES] = {0};
    if (!PyArg_ParseTuple(args, "O!y#I", &PyTuple_Type, &given, &table, &table_size, &vectors))
        return NULL;
    Py_ssize_t count = PyTuple_Size(given);
    if (count > LANES || table_size != sizeof k || vectors > best_vectors()) {
        invalid("too many lanes, a wrong table, or instructions that this processor lacks");
        return NULL;
    }
    memcpy(&k, table, sizeof k);
    while (parsed < count && parse_lane(PyTuple_GetItem(given, parsed), &lanes[parsed], vectors))
        parsed++;
    if (parsed == count) {
        Py_BEGIN_ALLOW_THREADS
        while (advance(lanes, vectors, &k)) {}
        Py_END_ALLOW_THREADS
        result = states_of(lanes, count);
    }
    for (int i = 0; i < LANES; i++)
        PyMem_Free(lanes[i].runs);
    return result;
}
