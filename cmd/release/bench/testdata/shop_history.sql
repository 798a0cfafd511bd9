-- The rows that BenchmarkUsual starts with: 2,000 customers and 2,000 products, each with five orders and two reviews.
INSERT INTO customers (name, email, address, order_count, order_total)
SELECT 'Customer ' || i, i || '@example.com', i || ' High Street, London', 5, 5 * (100 + i) FROM generate_series(1, 2000) i;

-- Each product had a stock of a million before its first order.
INSERT INTO products (name, price, stock)
SELECT 'Product ' || i, 100 + i, 1000000 - 5 FROM generate_series(1, 2000) i;

INSERT INTO orders (customer_id, status, address, total, created_at)
SELECT id, 'shipped', address, 100 + id, now() - age * interval '1 day' FROM customers, generate_series(1, 5) age ORDER BY age DESC, id;

INSERT INTO order_lines (order_id, product_id, quantity, price)
SELECT id, customer_id, 1, total FROM orders;

INSERT INTO reviews (product_id, customer_id, stars)
SELECT id, id, stars FROM products, generate_series(4, 5) stars;

INSERT INTO ratings (product_id, review_count, star_total)
SELECT product_id, count(*), sum(stars) FROM reviews GROUP BY product_id;
