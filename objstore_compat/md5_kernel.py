"""The LLVM type that `md5_kernel` offered. Like that module, it needs the optional llvmlite."""

from llvmlite import ir

BYTE = ir.IntType(8)
