"""Building blocks of controllers: reflectors, informers, work queues, leader election, Events."""
