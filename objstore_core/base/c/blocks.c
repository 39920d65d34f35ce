/* Block checksums of shards and records. storage_nodes/formats/blocks.py is the reference. */

#include "native.h"

#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define TARGET __attribute__((target("sse4.2")))
#define CRC_1 _mm_crc32_u8
#define CRC_4 _mm_crc32_u32
#define CRC_8 _mm_crc32_u64

int has_crc_instructions(void) { return __builtin_cpu_supports("sse4.2"); }
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define TARGET __attribute__((target("+crc")))
#define CRC_1 __crc32cb
#define CRC_4 __crc32cw
#define CRC_8 __crc32cd

int has_crc_instructions(void) { return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }
#else
#error "The extension supports only x86-64 and AArch64."
#endif

/* The instruction has a latency of three cycles, so several blocks are summed side by side. A
 * group is small enough to still be in the processor's cache after it was read. */
enum { BLOCK = 64 << 10, GROUP = 4, NOWAIT = 8 /* RWF_NOWAIT */ };

struct block {
    const char *content;
    size_t length;
    uint32_t salt, number, checksum, expected;
};

INLINE size_t least(size_t a, size_t b) { return a < b ? a : b; }

INLINE uint64_t word_at(const char *address)
{
    uint64_t word;
    memcpy(&word, address, sizeof word);
    return word;
}

/* Sets the checksums of one to GROUP blocks. */
TARGET static void sum_group(struct block *blocks, int count)
{
    const char *content[GROUP];
    uint64_t crc[GROUP];
    size_t common = BLOCK;
    for (int i = 0; i < GROUP; i++) {
        struct block *block = &blocks[i < count ? i : 0];
        content[i] = block->content;
        crc[i] = CRC_4(~block->salt, block->number);
        common = least(common, block->length / 8 * 8);
    }
    for (size_t at = 0; at < common; at += 8) {
#pragma GCC unroll 4
        for (int i = 0; i < GROUP; i++)
            crc[i] = CRC_8(crc[i], word_at(content[i] + at));
    }
    for (int i = 0; i < count; i++) {
        size_t at = common;
        uint64_t sum = crc[i];
        for (; at + 8 <= blocks[i].length; at += 8)
            sum = CRC_8(sum, word_at(content[i] + at));
        for (; at < blocks[i].length; at++)
            sum = CRC_1(sum, content[i][at]);
        blocks[i].checksum = ~sum;
    }
}

static int verify_group(struct block *blocks, int count)
{
    sum_group(blocks, count);
    for (int i = 0; i < count; i++)
        if (blocks[i].checksum != blocks[i].expected)
            return 0;
    return 1;
}

PyObject *sum_blocks(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer view;
    unsigned salt, first;
    if (!PyArg_ParseTuple(args, "y*II", &view, &salt, &first))
        return NULL;
    size_t count = ((size_t)view.len + BLOCK - 1) / BLOCK;
    PyObject *table = PyBytes_FromStringAndSize(NULL, 4 * count);
    if (table != NULL) {
        char *out = PyBytes_AsString(table);
        Py_BEGIN_ALLOW_THREADS
        for (size_t done = 0; done < count; done += GROUP) {
            struct block blocks[GROUP];
            int size = least(GROUP, count - done);
            for (int i = 0; i < size; i++) {
                size_t at = (done + i) * BLOCK;
                blocks[i] = (struct block){
                    (char *)view.buf + at, least(BLOCK, view.len - at), salt, first + done + i, 0, 0};
            }
            sum_group(blocks, size);
            for (int i = 0; i < size; i++)
                memcpy(out + 4 * (done + i), &blocks[i].checksum, 4);
        }
        Py_END_ALLOW_THREADS
    }
    PyBuffer_Release(&view);
    return table;
}

struct range {
    int fd;
    Py_ssize_t offset, length, table_size;
    unsigned salt, first;
    const char *table;
};

/* Whether the page cache had all ranges, and every block of them is intact. */
static int read_ranges(const struct range *ranges, Py_ssize_t count, char *out)
{
    struct block blocks[GROUP];
    int pending = 0;
    for (const struct range *range = ranges; range < ranges + count; range++) {
        for (Py_ssize_t at = 0; at < range->length;) {
            struct iovec part = {out, least((GROUP - pending) * BLOCK, range->length - at)};
            /* Older C libraries have no wrapper for this call. */
            if (syscall(SYS_preadv2, range->fd, &part, 1L, range->offset + at, 0L, NOWAIT) != (long)part.iov_len)
                return 0;
            for (char *end = out + part.iov_len; out < end; pending++) {
                size_t length = least(BLOCK, end - out);
                blocks[pending] = (struct block){out, length, range->salt, range->first + at / BLOCK, 0, 0};
                memcpy(&blocks[pending].expected, range->table + at / BLOCK * 4, 4);
                out += length;
                at += length;
            }
            if (pending == GROUP && !verify_group(blocks, pending))
                return 0;
            pending %= GROUP;
        }
    }
    return pending == 0 || verify_group(blocks, pending);
}

/* Returns the length of all ranges, or -1 with an exception set. */
static Py_ssize_t parse_ranges(PyObject *given, struct range *ranges)
{
    Py_ssize_t total = 0;
    for (Py_ssize_t i = 0; i < PyTuple_Size(given); i++) {
        struct range *r = &ranges[i];
        if (!PyArg_ParseTuple(PyTuple_GetItem(given, i), "innIIy#", &r->fd, &r->offset, &r->length,
                              &r->salt, &r->first, &r->table, &r->table_size))
            return -1;
        if (r->offset < 0 || r->offset > PY_SSIZE_T_MAX - INT32_MAX || r->length < 0 ||
            r->length > INT32_MAX || r->table_size != (r->length + BLOCK - 1) / BLOCK * 4) {
            PyErr_SetString(PyExc_ValueError, "a range must lie in a file, and have a checksum for each block");
            return -1;
        }
        total += r->length;
    }
    return total;
}

PyObject *read_blocks(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *given;
    if (!PyArg_ParseTuple(args, "O!", &PyTuple_Type, &given))
        return NULL;
    Py_ssize_t count = PyTuple_Size(given);
    struct range *ranges = PyMem_New(struct range, count);
    if (ranges == NULL)
        return PyErr_NoMemory();
    Py_ssize_t total = parse_ranges(given, ranges);
    PyObject *result = total < 0 ? NULL : PyBytes_FromStringAndSize(NULL, total);
    if (result != NULL) {
        char *out = PyBytes_AsString(result);
        int is_intact;
        Py_BEGIN_ALLOW_THREADS
        is_intact = read_ranges(ranges, count, out);
        Py_END_ALLOW_THREADS
        if (!is_intact) {
            Py_DECREF(result);
            result = Py_NewRef(Py_None);
        }
    }
    PyMem_Free(ranges);
    return result;
}
