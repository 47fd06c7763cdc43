"""The digest of a table depends on its entries alone."""

from hypothesis import given
from hypothesis import strategies as st

from mcs.projections.digest import TableDigest, combine_digests

TABLES = st.dictionaries(st.text(max_size=3), st.integers(0, 5), max_size=6)


def settled(table, digest=None, touched=None):
    digest = digest or TableDigest()
    for key in touched if touched is not None else table:
        digest.mark_changed(key)
    return digest.compute(table.get)


@given(TABLES, TABLES)
def test_an_incrementally_updated_digest_equals_the_digest_computed_from_scratch(before, after):
    digest = TableDigest()
    settled(before, digest)

    assert settled(after, digest, [*before, *after]) == settled(after)


@given(TABLES, TABLES)
def test_two_tables_have_the_same_digest_only_if_their_contents_are_equal(left, right):
    assert (left == right) == (settled(left) == settled(right))


def test_the_order_of_fields_in_a_mapping_does_not_matter():
    assert settled({"k": {"a": 1, "b": 2}}) == settled({"k": {"b": 2, "a": 1}})


def test_a_combined_digest_depends_on_the_order_of_its_inputs():
    assert combine_digests("a", "b") != combine_digests("b", "a")
