#!/bin/sh
# Reviews each product, and exits with 1 unless the review is published within about three seconds.
# Earlier reviews are not compared, since Resque may lose a job.
for product in 1 2 3 4; do
    reviews=$(curl -fsS -m 5 -X POST "http://$1/products/$product/reviews") || exit 2
    for _ in $(seq 15); do
        sleep 0.2
        published=$(curl -fsS -m 5 "http://$1/products/$product") || exit 2
        [ "$published" -lt "$reviews" ] || continue 2
    done
    echo "product $product has $reviews reviews, but shows $published"
    exit 1
done
