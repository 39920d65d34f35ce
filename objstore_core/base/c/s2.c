/* Decodes one S2 block. The reference is objstore_features/minio_volume/s2.py. */

#include "native.h"

#define MAX_BLOCK_BYTES (4 << 20)
#define SHORT 16 /* copies up to this size take one fixed-size move where there is room */

/* Reads a little-endian number of `count` bytes, or fails the block. */
#define TAKE(number, count)                                                                        \
    do {                                                                                           \
        size_t bytes = (count);                                                                    \
        if (bytes > (size_t)(end - in))                                                            \
            return 0;                                                                              \
        number = 0;                                                                                \
        for (size_t i = 0; i < bytes; i++)                                                         \
            number |= (uint64_t)*in++ << 8 * i;                                                    \
    } while (0)

/* A copy that overlaps its source repeats it, so each step can take twice as much. */
INLINE void repeat(uint8_t *to, size_t offset, size_t length)
{
    const uint8_t *from = to - offset;
    for (; length > offset; to += offset, length -= offset, offset *= 2)
        memcpy(to, from, offset);
    memcpy(to, from, length);
}

/* Whether the elements are valid and fill `out` exactly. */
static int decode(const uint8_t *in, const uint8_t *end, uint8_t *out, size_t size)
{
    static const uint64_t REPEAT_BASES[] = {8, 260, 65540};
    uint64_t at = 0, offset = 0, number;
    while (in < end) {
        uint64_t tag = *in++, kind = tag & 3, length = (tag >> 2) + 1, room = size - at;
        if (kind == 0) {
            if (length > 60) {
                TAKE(number, length - 60);
                length = number + 1;
            }
            if (length > room || length > (size_t)(end - in))
                return 0;
            if (length <= SHORT && room >= SHORT && end - in >= SHORT)
                memcpy(out + at, in, SHORT);
            else
                memcpy(out + at, in, length);
            in += length;
            at += length;
            continue;
        }
        if (kind == 1) {
            TAKE(number, 1);
            number |= tag >> 5 << 8;
            length = (tag >> 2 & 7) + 4;
            if (number) {
                offset = number;
            } else if (length > 8) {
                TAKE(number, length - 8);
                length = number + REPEAT_BASES[length - 9];
            }
        } else {
            TAKE(offset, kind == 2 ? 2 : 4);
        }
        if (offset == 0 || offset > at || length > room)
            return 0;
        if (length <= SHORT && room >= SHORT && offset >= SHORT)
            memcpy(out + at, out + at - offset, SHORT);
        else
            repeat(out + at, offset, length);
        at += length;
    }
    return at == size;
}

PyObject *s2_decode(PyObject *Py_UNUSED(module), PyObject *args)
{
    const char *elements;
    Py_ssize_t length, size;
    int is_valid;
    if (!PyArg_ParseTuple(args, "y#n", &elements, &length, &size))
        return NULL;
    if (size < 0 || size > MAX_BLOCK_BYTES)
        Py_RETURN_NONE;
    PyObject *result = PyBytes_FromStringAndSize(NULL, size);
    if (result == NULL)
        return NULL;
    const uint8_t *in = (const uint8_t *)elements;
    uint8_t *out = (uint8_t *)PyBytes_AsString(result);
    Py_BEGIN_ALLOW_THREADS
    is_valid = decode(in, in + length, out, size);
    Py_END_ALLOW_THREADS
    if (is_valid)
        return result;
    Py_DECREF(result);
    Py_RETURN_NONE;
}
