"""The clauses of SELECT: names, paths, aggregates, limits and syntax errors."""

import pytest

from tests.support.select import (
    ALL,
    CSV,
    DOCUMENT,
    HEADED,
    LINES,
    evaluate,
    execute,
    fails,
    rows,
    values,
)

TREES = "Species,height\noak,21\nyew,9\nash,30\n"
SHELVES = """\
{"room": "den", "books": [{"title": "A", "price": 4}, {"title": "B"}, {"price": 6}]}
{"room": "hall", "lamps": {"left": 40, "right": 60}, "books": []}
"""
BOTH_JSON_TYPES = pytest.mark.parametrize("kind", [LINES, DOCUMENT], ids=["lines", "document"])


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT species FROM S3Object WHERE height = '9'",
        "select t.species from s3object t where t._2 = '9';",
        "SELECT T.species FROM S3Object AS t WHERE _2 = '9'",
        "SELECT S3Object.species FROM S3Object WHERE \"height\" = '9'",
        "SELECT _1 AS species\r\nFROM S3Object[*] -- all of it\nWHERE height = '9' LIMIT 5",
        "SELECT t.\"Species\" species FROM S3Object t WHERE t['height'] = '9'",
    ],
)
def test_ways_to_name_a_column(sql):
    assert rows(sql, TREES, HEADED) == [{"species": "yew"}]


def test_names_of_the_result():
    sql = 'SELECT _2, height + 1, species AS "A b", species, species, _9 FROM S3Object LIMIT 1'

    assert rows(sql, TREES, HEADED) == [
        {"_2": "21", "_2_": 22, "A b": "oak", "species": "oak", "_5": "oak"}
    ]


@pytest.mark.parametrize("star", ["*", "s.*"])
def test_a_star_passes_records_as_they_are(star):
    sql = f"SELECT {star} FROM S3Object s LIMIT 1"

    assert rows(sql, TREES, HEADED) == [{"Species": "oak", "height": "21"}]
    assert rows(sql, TREES, CSV) == [{"_1": "Species", "_2": "height"}]
    assert execute(sql, '{"b": 1.50, "a": [null]}', LINES).text == '{"b":1.50,"a":[null]}\n'


def test_a_limit_counts_results_and_stops_the_scan():
    result = execute(f"{ALL} WHERE _1 = 'b' LIMIT 2", "a\nb\n" * 1_000_000)

    assert result.text.count("\n") == 2
    assert result.fetched_bytes <= 1 << 20
    assert rows(f"{ALL} LIMIT 0", TREES) == []


@BOTH_JSON_TYPES
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("price FROM S3Object[*].books[*].price", [{"price": 4}, {}, {"price": 6}, {}]),
        (
            "price FROM S3Object[*].books[*].price WHERE price IS NOT MISSING",
            [{"price": 4}, {"price": 6}],
        ),
        ("_1.title FROM S3Object[*].books[*]", [{"title": "A"}, {"title": "B"}, {}, {}]),
        ("b.title FROM S3Object[*]['books'][1] AS b", [{"title": "B"}, {}]),
        ("* FROM S3Object[*].LAMPS.*", [{}, {"_1": 40}, {"_1": 60}]),
        ("* FROM S3Object[*].room[*]", [{}, {}]),
        ('lamps."left" FROM S3Object[*].lamps', [{}, {"left": 40}]),
        ("_1.room FROM S3Object[*]", [{"room": "den"}, {"room": "hall"}]),
        ("s.books[2].price, s.lamps.x.y FROM S3Object s", [{"price": 6}, {}]),
        ("b[0].title FROM S3Object[*].books b", [{"title": "A"}, {}]),
        ("s.books[*].price FROM S3Object s", [{"price": [4, 6]}, {"price": []}]),
        ("room FROM S3Object s WHERE 'B' IN s.books[*].title", [{"room": "den"}]),
        ("COUNT(*), SUM(p) FROM S3Object[*].books[*].price p", [{"_1": 2, "_2": 10}]),
    ],
)
def test_paths(kind, sql, expected):
    assert rows(f"SELECT {sql}", SHELVES, kind) == expected


@pytest.mark.parametrize(
    ("kind", "one", "both"),
    [(HEADED, "ID\n1\n", "ID,id\n1,2\n"), (LINES, '{"ID":"1"}', '{"ID":"1","id":"2"}')],
)
def test_only_quoted_names_are_case_sensitive(kind, one, both):
    assert values("SELECT s.id FROM S3Object s", one, kind) == [["1"]]
    with fails("MissingHeaderName"):
        values('SELECT s."id" FROM S3Object s', one, kind)
    with fails("AmbiguousFieldName"):
        values("SELECT s.id FROM S3Object s", both, kind)
    assert values('SELECT s."id", s."ID" FROM S3Object s', both, kind) == [["2", "1"]]


@BOTH_JSON_TYPES
def test_names_in_the_from_clause_follow_the_same_rules(kind):
    with fails("AmbiguousFieldName"):
        rows(f"{ALL}[*].id", '{"ID":1,"id":2}', kind)
    with fails("MissingHeaderName"):
        rows(f'{ALL}[*]."id"', '{"ID":1}', kind)
    assert values(f'{ALL}[*]."id"', '{"ID":1,"id":2}', kind) == [[2]]


@pytest.mark.parametrize("word", ["CAST", "year", "Value"])
def test_a_reserved_word_needs_quotes_except_after_a_dot(word):
    assert values(f'SELECT s."{word}" FROM S3Object s', f"{word}\n1\n", HEADED) == [["1"]]
    assert values(f"SELECT s.{word} FROM S3Object s", f"{word}\n1\n", HEADED) == [["1"]]
    with fails("ParseUnExpectedKeyword", f'column 13.*write "{word}"'):
        values(f"SELECT 1 AS {word} FROM S3Object s", f"{word}\n1\n", HEADED)


@pytest.mark.parametrize(
    ("aggregate", "expected"),
    [
        ("COUNT(*)", "4"),
        ("COUNT(n)", "2"),
        ("SUM(n)", "11"),
        ("AVG(n)", "5.5"),
        ("MIN(n)", "1"),
        ("MAX(n)", "10"),
        ("SUM(d)", "0.30"),
        ("SUM(CAST(n AS FLOAT))", "11.0"),
        ("AVG(CAST(n AS FLOAT))", "5.5"),
        ("MAX(d)", "0.20"),
        ("MAX(DATE_ADD(day, n, `2020T`))", '"2020-01-11"'),
        ("MAX(n) - MIN(n) + 1", "10"),
        ("COUNT(absent)", "0"),
        ("[SUM(absent), AVG(absent), MIN(absent), MAX(absent)]", "[null,null,null,null]"),
    ],
)
def test_aggregates_skip_unknown_values_and_keep_types(aggregate, expected):
    assert evaluate(aggregate, '{"n":1,"d":0.1}\n{"n":10,"d":0.20}\n{"n":null}\n{}') == expected


def test_aggregates_see_every_matching_record_whatever_the_limit():
    sql = (
        "SELECT COUNT(*), SUM(CAST(_2 AS INT)), MAX(height) FROM S3Object WHERE _1 != 'ash' LIMIT 1"
    )

    assert values(sql, TREES, HEADED) == [[2, 30, 21]]
    assert values(sql, "", HEADED) == [[0, None, None]]


def test_a_sum_that_overflows_is_an_error():
    with fails("IntegerOverflow"):
        evaluate("SUM(n)", '{"n":9223372036854775807}\n{"n":1}')


@pytest.mark.parametrize(
    ("sql", "code", "message"),
    [
        ("SELECT * FORM S3Object", "ParseUnexpectedToken", "'FORM' at line 1, column 10"),
        ("SELECT *\nFROM S3Object\nWHERE = 1", "ParseUnexpectedToken", "line 3, column 7"),
        (f"{ALL} WHERE", "ParseUnexpectedToken", "line 1, column 29"),
        ("", "ParseUnexpectedToken", "line 1, column 1"),
        ("DELETE FROM S3Object", "ParseUnexpectedToken", "column 1"),
        ("SELECT # FROM S3Object", "LexerInvalidChar", "column 8"),
        ("SELECT 'a FROM S3Object", "LexerInvalidLiteral", "column 8 is not closed"),
        ("SELECT SUM(*) FROM S3Object", "ParseUnexpectedToken", "column 12"),
        (f"{ALL} LIMIT -1", "EvaluatorNegativeLimit", "column 30"),
        (f"{ALL} LIMIT 1.5", "ParseUnexpectedToken", "column 30"),
        (f"{ALL} ORDER BY _1", "UnsupportedSqlStructure", "ORDER BY"),
        (f"{ALL} s GROUP BY _1", "UnsupportedSqlStructure", "GROUP BY"),
        (f"{ALL} a JOIN S3Object b", "UnsupportedSqlStructure", "JOIN"),
        ("SELECT DISTINCT _1 FROM S3Object", "UnsupportedSqlStructure", "DISTINCT"),
        (f"{ALL} WHERE _1 IN ({ALL})", "UnsupportedSqlStructure", "subquery"),
        ("SELECT _1, COUNT(*) FROM S3Object", "UnsupportedSqlStructure", "column 8"),
        (f"{ALL} WHERE COUNT(*) > 1", "UnsupportedSqlStructure", "WHERE"),
        ("SELECT SUM(MAX(_1)) FROM S3Object", "UnsupportedSqlStructure", "column 12"),
        ("SELECT s.*, _1 FROM S3Object s", "UnsupportedSqlStructure", "alone"),
        ("SELECT * FROM trees", "InvalidDataSource", "column 15"),
        (f"{ALL}.trees", "InvalidKeyPath", "must start with"),
        (f"{ALL}[*].trees", "InvalidKeyPath", "Only JSON"),
        ("SELECT t._1 FROM S3Object s", "InvalidTableAlias", "'t'"),
        ("SELECT _0 FROM S3Object", "InvalidColumnIndex", "column 8"),
        ("SELECT age FROM S3Object", "MissingHeaderName", "'Species', 'height'"),
    ],
)
def test_an_invalid_query_gets_a_named_error(sql, code, message):
    with fails(code, message):
        rows(sql, TREES, HEADED)


@pytest.mark.parametrize(
    ("before", "after"), [("(", ")"), ("- ", ""), ("COALESCE(", ")"), ("[", "]"), ("1 = ", "")]
)
def test_expressions_nest_up_to_a_hundred_levels(before, after):
    assert evaluate(before * 100 + "1" + after * 100)
    for depth in (101, 2000):
        with fails("UnsupportedSqlStructure", "100 levels"):
            evaluate(before * depth + "1" + after * depth)


def test_a_long_chain_of_operators_is_not_nesting():
    assert evaluate(" + ".join("1" * 1500)) == "1500"
    assert evaluate(" OR ".join(f"{number} = 1499" for number in range(1500))) == "true"


def test_the_expression_has_at_most_256_kib():
    assert len(rows(ALL.ljust(256 << 10), TREES)) == 4
    with fails("ExpressionTooLong"):
        rows(ALL.ljust((256 << 10) + 1), TREES)
