"""Operators, functions and casts behave as AWS's SQL reference describes them."""

import re
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objects.select.sql.like import matcher
from tests.support.select import HEADED, LINES, evaluate, fails, values


def table(text):
    return [tuple(map(str.strip, line.split("=>"))) for line in text.strip().splitlines()]


OPERATORS = """
2 + 3 * 4                           => 14
(2 + 3) * 4                         => 20
20 - 5 - 3                          => 12
24 / 4 / 2                          => 3
-2 * -3 + +1                        => 7
7 / 2                               => 3
-7 / 2                              => -3
-7 % 3                              => -1
7.0 / 2                             => 3.5
7.5 % 2                             => 1.5
0.1 + 0.2                           => 0.3
1e0 / 4                             => 0.25
1.0 / 3                             => 0.33333333333333333333333333333333333333
9223372036854775807                 => 9223372036854775807
-9223372036854775808                => -9223372036854775808
'4' + 1                             => 5
1 + NULL                            => null
1 + MISSING                         => null
'a' || 'b' || 3                     => "ab3"
'it''s'                             => "it's"
1 < 2 AND 2 <= 2 AND 3 > 2 AND 3 >= 3 => true
1 <> 2 AND 1 != 2 AND NOT 1 = 2     => true
1 = 1.0 AND 0.1 = CAST('0.1' AS FLOAT) AND CAST('0.1' AS FLOAT) = 0.1 => true
'10' < '9'                          => true
1 = '1'                             => false
1 < 'x'                             => null
TRUE = 1                            => false
[1, [2]] = [1.0, [2]]               => true
[1] = [TRUE]                        => false
NULL = NULL                         => null
1 < 2 = TRUE                        => true
TRUE OR FALSE AND FALSE             => true
NOT FALSE AND FALSE                 => false
NULL AND FALSE                      => false
NULL AND TRUE                       => null
NULL OR TRUE                        => true
MISSING OR FALSE                    => null
NOT NULL                            => null
2 + 1 BETWEEN 3 AND 4 AND TRUE      => true
4 BETWEEN 3 AND 4                   => true
5 NOT BETWEEN 3 AND 4               => true
'b' BETWEEN 'a' AND 'c'             => true
5 BETWEEN NULL AND 4                => false
3 BETWEEN NULL AND 4                => null
'y' IN ('x', 'y')                   => true
1 + 1 IN (2)                        => true
2.0 IN (1, 2)                       => true
TRUE IN (1, 2)                      => false
3 NOT IN (1, 2)                     => true
3 NOT IN (1, NULL)                  => null
NULL IN (1)                         => null
3 IN [1, 3]                         => true
NULL IS NULL                        => true
MISSING IS NULL                     => true
NULL IS MISSING                     => false
MISSING IS NOT MISSING              => false
'' IS NOT NULL                      => true
NULL IS NOT TRUE                    => true
'walnut' LIKE 'w_l%'                => true
'walnut' LIKE 'W%'                  => false
'walnut' NOT LIKE 'nut'             => true
'a.c' LIKE 'a' || '_c'              => true
'50%' LIKE '50!%' ESCAPE '!'        => true
'500' LIKE '50!%' ESCAPE '!'        => false
'a!_' LIKE 'a!!!_' ESCAPE '!'       => true
NULL LIKE '%'                       => null
'a' LIKE NULL                       => null
1 /* one */ + 2                     => 3
"""
CONDITIONALS = """
CASE 'b' WHEN 'a' THEN 1 WHEN 'b' THEN 2 ELSE 3 END => 2
CASE 'z' WHEN 'a' THEN 1 ELSE 3 END => 3
CASE NULL WHEN NULL THEN 1 END      => null
CASE WHEN 1 > 2 THEN 'x' WHEN 2 > 1 THEN 'y' WHEN TRUE THEN 'z' END => "y"
CASE WHEN NULL THEN 1 / 0 ELSE 5 END => 5
COALESCE(8)                         => 8
COALESCE(NULL, MISSING, 'x', 1 / 0) => "x"
COALESCE(MISSING)                   => null
COALESCE(NULL, NULL)                => null
NULLIF(4, 4)                        => null
NULLIF(4, 5)                        => 4
NULLIF(4.0, 4)                      => null
NULLIF(4, '4')                      => 4
NULLIF([4], [4])                    => null
NULLIF(4, NULL)                     => 4
NULLIF(NULL, 4)                     => null
NULLIF(MISSING, NULL)               => null
NULLIF(MISSING, MISSING)            => null
"""
CASTS = """
CAST(' -42 ' AS INT)                => -42
CAST(-2.9 AS INTEGER)               => -2
CAST(TRUE AS INT)                   => 1
CAST('9223372036854775807' AS INT)  => 9223372036854775807
CAST(0.125 AS FLOAT)                => 0.125
CAST('1e3' AS FLOAT)                => 1000.0
CAST('12.50' AS DECIMAL)            => 12.50
CAST('12.345' AS NUMERIC(3, 1))     => 12.345
CAST(3 AS DECIMAL) / 2              => 1.5
CAST('TRUE' AS BOOL)                => true
CAST(0 AS BOOL)                     => false
CAST(0.00000001 AS STRING)          => "0.00000001"
CAST(FALSE AS STRING)               => "false"
CAST(NULL AS INT)                   => null
CAST(MISSING AS STRING)             => MISSING
CAST('2021-08-09T10:11Z' AS TIMESTAMP) => "2021-08-09T10:11Z"
"""
STRINGS = """
CHAR_LENGTH('')                     => 0
CHARACTER_LENGTH('añ😀')            => 3
LOWER('MiXÉD-9')                    => "mixéd-9"
UPPER('MiXéD-9')                    => "MIXÉD-9"
UPPER(MISSING)                      => null
SUBSTRING('abcdef', 3)              => "cdef"
SUBSTRING('abcdef' FROM 2 FOR 3)    => "bcd"
SUBSTRING('abcdef' FROM 0)          => "abcdef"
SUBSTRING('abcdef', -3)             => "abcdef"
SUBSTRING('abcdef', 0, 99)          => "abcdef"
SUBSTRING('abcdef', -1, 4)          => "ab"
SUBSTRING('abcdef', -5, 2)          => ""
SUBSTRING('abcdef', 9)              => ""
TRIM('  a b  ')                     => "a b"
TRIM(' \ta\t ')                     => "\\ta\\t"
TRIM(LEADING FROM '  a  ')          => "a  "
TRIM(TRAILING FROM '  a  ')         => "  a"
TRIM(BOTH FROM '  a  ')             => "a"
TRIM(BOTH 'xy' FROM 'yxxaxbyy')     => "axb"
TRIM('0' FROM '0070')               => "7"
"""
DATES = """
TO_TIMESTAMP('1998T')                                  => "1998T"
TO_TIMESTAMP('1998-03T')                               => "1998-03T"
TO_TIMESTAMP('1998-03-04T')                            => "1998-03-04"
TO_TIMESTAMP('1998-03-04T05:06:07.123456789012-03:30') => "1998-03-04T05:06:07.123456789012-03:30"
`2020-01-01T02:00+02:00` = `2020T`                     => true
`2020-01-01T00:00:00.10Z` > `2020-01-01T00:00:00.09Z`  => true
'2020-06-01' > `2020T`                                 => true
DATE_ADD(year, 3, `2020-05-06T`)                       => "2023-05-06"
DATE_ADD(month, 14, `2020T`)                           => "2021-03T"
DATE_ADD(month, 1, `2020-01-31`)                       => "2020-02-29"
DATE_ADD(DAY, -1, `2020-03-01T`)                       => "2020-02-29"
DATE_ADD(hour, 2, `2020T`)                             => "2020-01-01T02:00-00:00"
DATE_ADD(minute, 61, `2020-05-06T07:08:09.010Z`)       => "2020-05-06T08:09:09.010Z"
DATE_ADD(second, 1, `2020-05-06T07:08+01:00`)          => "2020-05-06T07:08:01+01:00"
DATE_DIFF(year, `2020-02-02T`, `2023-02-01T`)          => 2
DATE_DIFF(month, `2020T`, `2020-08T`)                  => 7
DATE_DIFF(month, `2022T`, `2020T`)                     => -24
DATE_DIFF(day, `2020-05-06T22:00`, `2020-05-07T21:00`) => 0
DATE_DIFF(hour, `2020-05-06T10:00+02:00`, `2020-05-06T10:00Z`) => 2
DATE_DIFF(minute, `2020-05-06T10:01:30Z`, `2020-05-06T10:00Z`) => -1
DATE_DIFF(second, `2020-05-06T10:00:00.9Z`, `2020-05-06T10:00:02.1Z`) => 1
EXTRACT(YEAR FROM `2020-05-06T`)                       => 2020
EXTRACT(MONTH FROM `2020T`)                            => 1
EXTRACT(DAY FROM `2020-05-06T23:08:09-04:30`)          => 6
EXTRACT(HOUR FROM `2020-05-06T23:08:09-04:30`)         => 23
EXTRACT(MINUTE FROM `2020-05-06T23:08:09-04:30`)       => 8
EXTRACT(SECOND FROM `2020-05-06T23:08:09-04:30`)       => 9
EXTRACT(TIMEZONE_HOUR FROM `2020-05-06T23:08-04:30`)   => -4
EXTRACT(TIMEZONE_MINUTE FROM `2020-05-06T23:08+05:45`) => 45
TO_STRING(`2003-09-04T15:06:07Z`, 'y yy yyyy')         => "2003 03 2003"
TO_STRING(`2003-09-04T15:06:07Z`, 'M MM MMM MMMM MMMMM') => "9 09 Sep September S"
TO_STRING(`2003-09-04T15:06:07Z`, 'd dd h hh H a')     => "4 04 3 03 15 PM"
TO_STRING(`2003-09-04T00:06:07Z`, 'h HH a m mm s ss')  => "12 00 AM 6 06 7 07"
TO_STRING(`2003-09-04T15:06:07.25Z`, 'S SSS n')        => "2 250 250000000"
TO_STRING(`2003-09-04T15:06Z`, 'y-MM-dd''T''HH X x xxx') => "2003-09-04T15 Z +00 +00:00"
TO_STRING(`2003-09-04T15:06-07:00`, 'X XX XXX XXXX XXXXX') => "-07 -0700 -07:00 -0700 -07:00"
"""
ERRORS = """
1 / 0                               => EvaluatorInvalidArguments
1.5 % 0                             => EvaluatorInvalidArguments
9223372036854775807 + 1             => IntegerOverflow
1e308 * 10                          => NumericValueOutOfRange
'x' + 1                             => CastFailed
TRUE + 1                            => CastFailed
CAST('9223372036854775808' AS INT)  => IntegerOverflow
CAST('' AS INT)                     => CastFailed
CAST('1.5' AS INT)                  => CastFailed
CAST('1_000' AS INT)                => CastFailed
CAST('1_0' AS FLOAT)                => CastFailed
CAST('nan' AS FLOAT)                => CastFailed
CAST('1,5' AS DECIMAL)              => CastFailed
CAST('yes' AS BOOL)                 => CastFailed
CAST([1] AS STRING)                 => CastFailed
CAST('2021-02-30' AS TIMESTAMP)     => CastFailed
CAST('2021-02' AS TIMESTAMP)        => CastFailed
CAST('2021-02-03T04:05' AS TIMESTAMP) => CastFailed
CAST('2021-02-03Z' AS TIMESTAMP)    => CastFailed
CAST(1 AS BLOB)                     => ParseExpectedTypeName
`yesterday`                         => LexerInvalidLiteral
NOT 3                               => InvalidDataType
UPPER(3)                            => IncorrectSqlFunctionArgumentType
UPPER('a', 'b')                     => EvaluatorInvalidArguments
COALESCE()                          => EvaluatorInvalidArguments
SUBSTRING('a', 1, -1)               => EvaluatorInvalidArguments
SUBSTRING('a', 1.5)                 => IncorrectSqlFunctionArgumentType
REVERSE('a')                        => UnsupportedFunction
DATE_ADD(week, 1, `2020T`)          => ParseExpectedDatePart
DATE_ADD(year, 9000, `2020T`)       => EvaluatorInvalidArguments
TO_STRING(`2020T`, 'Q')             => EvaluatorInvalidTimestampFormatPatternSymbol
TO_STRING(`2020T`, 'y ''open')      => EvaluatorUnterminatedTimestampFormatPatternToken
'a' LIKE 'a!' ESCAPE '!'            => EvaluatorLikePatternInvalidEscapeSequence
'a' LIKE 'a' ESCAPE '!!'            => LikeInvalidInputs
"""


@pytest.mark.parametrize(
    ("expression", "expected"),
    [row for text in (OPERATORS, CONDITIONALS, CASTS, STRINGS, DATES) for row in table(text)],
)
def test_value(expression, expected):
    assert evaluate(expression) == expected


@pytest.mark.parametrize(("expression", "code"), table(ERRORS))
def test_error(expression, code):
    with fails(code):
        evaluate(expression)


def test_utcnow_is_one_moment_for_the_whole_query():
    before = datetime.now(UTC).replace(microsecond=0)
    (first,), (second,) = values("SELECT UTCNOW() FROM S3Object", "a\nb\n")

    assert first == second
    assert before <= datetime.fromisoformat(first) <= datetime.now(UTC)


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("n > 9", ["10", "9.5"]),
        ("9 < n", ["10", "9.5"]),
        ("n > '9'", ["9.5"]),
        ("n = 2", ["02"]),
        ("n IN (2, 10)", ["10", "02"]),
        ("n BETWEEN 2 AND 9.5", ["02", "9.5"]),
        ("flag", ["10"]),
        ("flag = FALSE", ["02"]),
    ],
)
def test_csv_text_is_converted_to_what_it_is_compared_with(condition, expected):
    data = "n,flag\n10,true\n02,FALSE\n,\n9.5\n"

    assert values(f"SELECT n FROM S3Object WHERE {condition}", data, HEADED) == [
        [one] for one in expected
    ]


def test_csv_text_that_is_no_number_cannot_be_ordered_against_one():
    with fails("CastFailed", "'1 200'"):
        values("SELECT n FROM S3Object WHERE n > 5", "n\n1 200\n", HEADED)


def test_json_values_keep_their_own_types_in_mixed_records():
    data = '{"a":7}\n{"a":"7"}\n{"a":true}\n{"a":null}\n{}\n{"a":[7]}\n{"a":7.5}\n'

    assert values("SELECT a FROM S3Object WHERE a >= 1", data, LINES) == [[7], [7.5]]
    assert values("SELECT a FROM S3Object WHERE a = '7'", data, LINES) == [["7"]]
    assert values("SELECT a FROM S3Object WHERE a LIKE '7%'", data, LINES) == [["7"]]


@given(st.text("ab.\n", max_size=8), st.text("ab.%_", max_size=6))
def test_like_agrees_with_a_regular_expression(text, pattern):
    expression = "".join({"%": ".*", "_": "."}.get(one, re.escape(one)) for one in pattern)

    assert matcher(pattern)(text) == bool(re.fullmatch(expression, text, re.DOTALL))


def test_like_finishes_on_a_pattern_that_would_backtrack_for_ever():
    assert not matcher("%a" * 500 + "%b%")("a" * 100_000)
