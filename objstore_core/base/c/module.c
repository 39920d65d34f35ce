/* Passes over bytes that run without the GIL. ../native.py documents the functions. */

#include "native.h"

/* Must equal INTERFACE in ../native.py. */
#define INTERFACE 1

static PyMethodDef functions[] = {
    {"compress_lanes", compress_lanes, METH_VARARGS, NULL},
    {"read_blocks", read_blocks, METH_VARARGS, NULL},
    {"sum_blocks", sum_blocks, METH_VARARGS, NULL},
    {"highway_hash", highway_hash, METH_VARARGS, NULL},
    {"s2_decode", s2_decode, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static struct PyModuleDef definition = {
    .m_base = PyModuleDef_HEAD_INIT, .m_name = "_native", .m_methods = functions};

PyMODINIT_FUNC PyInit__native(void)
{
    if (!has_crc_instructions()) {
        PyErr_SetString(PyExc_ImportError, "this processor has no CRC-32C instructions");
        return NULL;
    }
    PyObject *module = PyModule_Create(&definition);
    if (module == NULL || PyModule_AddIntConstant(module, "INTERFACE", INTERFACE) < 0 ||
        PyModule_AddIntConstant(module, "VECTORS", best_vectors()) < 0 ||
        PyModule_AddIntConstant(module, "HAS_SHA_INSTRUCTIONS", has_sha_instructions()) < 0) {
        Py_XDECREF(module);
        return NULL;
    }
    return module;
}
