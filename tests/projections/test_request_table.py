"""Pods with equal requests share one entry of the request table."""

from mcs.projections.hashing import hash_text
from mcs.projections.request_table import ResourceRequestTable


def test_equal_resource_requests_share_one_entry_in_the_request_table():
    asks = ResourceRequestTable()
    first = asks.add_references({"cpu": 1})

    assert asks.add_references({"cpu": 1}, 5) == first == asks.find_index({"cpu": 1})
    assert asks.add_references({"cpu": 2}) != first
    assert asks.find_index({"memory": 1}) == -1
    assert asks.add_references({"cpu": 1}, priority=7) != first


def test_the_request_table_reuses_an_index_that_is_no_longer_referenced():
    asks = ResourceRequestTable()
    number = asks.add_references({"cpu": 1}, 2)
    assert asks.remove_reference(number) == {"cpu": 1}
    assert asks.find_index({"cpu": 1}) == number
    assert asks.remove_reference(number) == {"cpu": 1}
    assert asks.find_index({"cpu": 1}) == -1

    assert asks.add_references({"memory": 7}) == number
    assert asks.requests[number] == {"memory": 7}
    assert (asks.lanes[number] == hash_text('{"memory":7}')).all()


def test_the_hash_of_a_resource_request_does_not_depend_on_the_order_of_its_resources():
    asks = ResourceRequestTable()
    one, two = (
        asks.add_references({"cpu": 1, "memory": 2}),
        asks.add_references({"memory": 2, "cpu": 1}),
    )

    assert (asks.lanes[one] == asks.lanes[two]).all()


def test_the_request_table_keeps_its_hashes_when_it_grows():
    asks = ResourceRequestTable()
    numbers = [asks.add_references({"cpu": amount}) for amount in range(100)]

    for amount, number in enumerate(numbers):
        assert (asks.lanes[number] == hash_text(f'{{"cpu":{amount}}}')).all()
