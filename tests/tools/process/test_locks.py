"""A test that a file lock has only one holder at a time."""

import threading

from tools.process.locks import lock_exclusively


def test_a_second_caller_waits_until_the_lock_is_released(tmp_path, capsys):
    order = []
    entered = threading.Event()

    def second():
        with lock_exclusively(tmp_path / "thing"):
            order.append("second")

    with lock_exclusively(tmp_path / "thing"):
        thread = threading.Thread(target=second)
        thread.start()
        while "waiting" not in capsys.readouterr().err:
            entered.wait(0.01)
        order.append("first")
    thread.join()
    assert order == ["first", "second"]
