"""The fixed limits of a query. Those of time and memory are settings."""

MAX_EXPRESSION_BYTES = 256 << 10
# Of the input and of the result, without the record delimiter.
MAX_RECORD_BYTES = 1 << 20
# Of expressions and paths in SQL, and of arrays and objects in JSON.
MAX_DEPTH = 100
MAX_DELIMITER_LENGTH = 8
