#define PY_SSIZE_T_CLEAN
#define Py_LIMITED_API 0x030E0000
#include <Python.h>
#include <stdint.h>
#include <string.h>

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "The extension supports only little-endian processors."
#endif

#define INLINE static inline __attribute__((always_inline))

/* digests.c */
enum vectors { PORTABLE, AVX2, AVX512 };
enum vectors best_vectors(void);
int has_sha_instructions(void);
PyObject *compress_lanes(PyObject *module, PyObject *args);

/* blocks.c */
int has_crc_instructions(void);
PyObject *read_blocks(PyObject *module, PyObject *args);
PyObject *sum_blocks(PyObject *module, PyObject *args);

/* highwayhash.c */
PyObject *highway_hash(PyObject *module, PyObject *args);

/* s2.c */
PyObject *s2_decode(PyObject *module, PyObject *args);
