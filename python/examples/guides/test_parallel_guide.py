"""Tests of the examples of docs/workflows/parallel.md."""

from datetime import timedelta

import pytest

import holdfast as hf
import parallel_guide as guide
from holdfast.testing import Cluster


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster) -> None:
    holdfast.serve(guide)


def test_the_results_have_the_order_of_the_pages(holdfast: Cluster) -> None:
    assert holdfast.start(guide.publish, "site-1", ["home", "contact"]).result() == ["13 bytes", "16 bytes"]
    holdfast.check_keys()


def test_a_newsletter_returns_the_readers_that_it_has_not_reached(holdfast: Cluster) -> None:
    assert holdfast.start(guide.newsletter, "news-1", ["ada", "grace@example.com"]).result() == ["ada"]
    holdfast.check_keys()


def test_the_first_price_wins_unless_a_minute_passes(holdfast: Cluster) -> None:
    assert holdfast.start(guide.price, "price-1", ["slow", "quick"]).result() == 420
    assert holdfast.start(guide.price, "price-2", ["slow"]).result() is None
    holdfast.check_keys()


def test_a_roll_out_updates_two_hosts_at_a_time_and_tolerates_one_failure(holdfast: Cluster) -> None:
    begin = holdfast.now()
    assert holdfast.start(guide.roll_out, "release-1", ["a", "down", "c"]).result() == ["a", "c"]
    assert holdfast.now() - begin == timedelta(minutes=2)
    with pytest.raises(hf.RunFailed, match="HOST_DOWN"):
        holdfast.start(guide.roll_out, "release-2", ["down-1", "down-2", "c"]).result()


def test_a_broken_photo_does_not_stop_the_gallery(holdfast: Cluster) -> None:
    assert holdfast.start(guide.gallery, "gallery-1", 10).result() == guide.Summary(size=9000, broken=[3])
    holdfast.check_keys()


def test_the_survey_outlives_its_order(holdfast: Cluster) -> None:
    assert holdfast.start(guide.order, "order-1", ["Bonn", "Kiel"]).result() == ["parcel to Bonn", "parcel to Kiel"]
    assert holdfast.run("order-1~survey", guide.survey).result() == "asked about 2 parcels"
    holdfast.check_keys()


def test_an_order_fails_with_the_code_of_its_shipment(holdfast: Cluster) -> None:
    with pytest.raises(hf.RunFailed, match="NO_ADDRESS"):
        holdfast.start(guide.order, "order-1", ["Bonn", ""]).result()
