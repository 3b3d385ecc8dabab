"""The count of calls depends on the work alone, and not on what earlier tests have left behind."""

import threading

from tests.growth import calls, growth


def test_quadratic_work_is_told_from_linear_work():
    def linear(count):
        return lambda: [abs(one) for one in range(count)]

    def quadratic(count):
        return lambda: [linear(count)() for _ in range(count)]

    assert 9 < growth(linear, 100) <= 10
    assert growth(quadratic, 20) > 80


def test_the_finalizers_of_earlier_garbage_are_not_counted():
    class Cycle:
        def __init__(self):
            self.itself = self

        def __del__(self):
            abs(0)

    def allocate():
        return [[] for _ in range(300_000)]

    alone = calls(allocate)
    garbage = [Cycle() for _ in range(100)]
    garbage.clear()
    assert calls(allocate) == alone


def test_other_threads_are_not_counted():
    begun, ended = threading.Event(), threading.Event()

    def busy():
        begun.wait()
        for number in range(10_000):
            abs(number)
        ended.set()

    thread = threading.Thread(target=busy)
    thread.start()
    assert calls(lambda: (begun.set(), ended.wait())) < 100
    thread.join()
