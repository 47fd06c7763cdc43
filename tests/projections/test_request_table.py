"""Pods with equal requests share one entry of the request table."""

from mcs.projections.hashing import hash_text
from mcs.projections.request_table import RequestTable


def test_equal_resource_requests_share_one_entry_in_the_request_table():
    asks = RequestTable()
    first = asks.acquire({"cpu": 1})

    assert asks.acquire({"cpu": 1}, 5) == first == asks.find({"cpu": 1})
    assert asks.acquire({"cpu": 2}) != first
    assert asks.find({"memory": 1}) == -1
    assert asks.acquire({"cpu": 1}, priority=7) != first


def test_the_request_table_reuses_an_index_that_is_no_longer_referenced():
    asks = RequestTable()
    number = asks.acquire({"cpu": 1}, 2)
    assert asks.release(number) == {"cpu": 1}
    assert asks.find({"cpu": 1}) == number
    assert asks.release(number) == {"cpu": 1}
    assert asks.find({"cpu": 1}) == -1

    assert asks.acquire({"memory": 7}) == number
    assert asks.requests[number] == {"memory": 7}
    assert (asks.lanes[number] == hash_text('{"memory":7}')).all()


def test_the_hash_of_a_resource_request_does_not_depend_on_the_order_of_its_resources():
    asks = RequestTable()
    one, two = asks.acquire({"cpu": 1, "memory": 2}), asks.acquire({"memory": 2, "cpu": 1})

    assert (asks.lanes[one] == asks.lanes[two]).all()


def test_the_request_table_keeps_its_hashes_when_it_grows():
    asks = RequestTable()
    numbers = [asks.acquire({"cpu": amount}) for amount in range(100)]

    for amount, number in enumerate(numbers):
        assert (asks.lanes[number] == hash_text(f'{{"cpu":{amount}}}')).all()
