"""The SQL dialect: its grammar, its values, and the compiler that makes closures of a query."""
